"""Checks the manual's table of KMIP 1.4's profiles, clause by clause. The gaps that it lists are checked too."""

import hashlib
import os
import ssl
import uuid
from datetime import UTC, datetime, timedelta

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from kmip.core import enums
from kmip.core.enums import CryptographicAlgorithm as Algorithm
from kmip.core.enums import KeyFormatType, ObjectType, Operation, QueryFunction, ResultReason, ResultStatus, State

from messages import (
    BigInteger,
    Connection,
    Enumeration,
    Failure,
    attributes,
    every,
    key_block,
    name,
    one,
    tls_context,
)

NOW = datetime.now(UTC).replace(microsecond=0)
DAY = timedelta(days=1)
AES_256 = {"Cryptographic Algorithm": Algorithm.AES, "Cryptographic Length": 256}
USAGE_DATES = {"Process Start Date": NOW + DAY, "Protect Stop Date": NOW + 2 * DAY}
QUERY = (Operation.QUERY, [("QUERY_FUNCTION", QueryFunction.QUERY_OPERATIONS)])
GET_ABSENT = (Operation.GET, [("UNIQUE_IDENTIFIER", str(uuid.UUID(int=1)))])


def unique(length=32):
    return os.urandom(length // 2).hex()


def creation(values):
    template = attributes({**AES_256, "Cryptographic Usage Mask": 0x0C, **values})
    return Operation.CREATE, [("OBJECT_TYPE", ObjectType.SYMMETRIC_KEY), ("TEMPLATE_ATTRIBUTE", template)]


def create(server, values):
    return one(server.batch([creation(values)])[0], "UNIQUE_IDENTIFIER")


def material(server, uid, key_format):
    response = server.call(Operation.GET, uid, [("KEY_FORMAT_TYPE", key_format)])
    assert one(response, "KEY_FORMAT_TYPE") == key_format
    return one(response, "KEY_MATERIAL")


def reason(call, *arguments):
    with pytest.raises(Failure) as raised:
        call(*arguments)
    return raised.value.reason


def alternative_name(text):
    kind = enums.AlternativeNameType.UNINTERPRETED_TEXT_STRING
    return [("ALTERNATIVE_NAME_VALUE", text), ("ALTERNATIVE_NAME_TYPE", kind)]


class TestBaseline:
    def test_1_query_describes_capabilities_and_lists_no_extensions_profiles_or_validations(self, server):
        def query(function):
            return server.call(Operation.QUERY, None, [("QUERY_FUNCTION", function)])

        capabilities = one(query(QueryFunction.QUERY_CAPABILITIES), "CAPABILITY_INFORMATION")
        assert one(capabilities, "BATCH_CONTINUE_CAPABILITY") is True
        assert one(capabilities, "BATCH_UNDO_CAPABILITY") is False
        for function in ["EXTENSION_LIST", "EXTENSION_MAP", "PROFILES", "VALIDATIONS"]:
            assert query(QueryFunction[f"QUERY_{function}"]) == []

    def test_1_a_credential_is_accepted_but_identifies_no_client(self, server):
        uid = create(server, {})
        value = [("USERNAME", "another client"), ("PASSWORD", "wrong")]
        credential = [("CREDENTIAL_TYPE", enums.CredentialType.USERNAME_AND_PASSWORD), ("CREDENTIAL_VALUE", value)]
        response = server.call(Operation.GET, uid, header=[("AUTHENTICATION", [("CREDENTIAL", credential)])])
        assert len(one(response, "KEY_MATERIAL")) == 32

    def test_2_attributes_that_the_client_sets(self, server):
        values = {
            **AES_256,
            **USAGE_DATES,
            "Name": name(unique()),
            "Cryptographic Parameters": [("BLOCK_CIPHER_MODE", enums.BlockCipherMode.GCM)],
            "Cryptographic Usage Mask": 0x04,
            "Activation Date": NOW + DAY,
            "Deactivation Date": NOW + 3 * DAY,
            "Object Group": unique(),
            "Link": [("LINK_TYPE", enums.LinkType.PARENT_LINK), ("LINKED_OBJECT_IDENTIFIER", create(server, {}))],
            "Alternative Name": alternative_name(unique()),
            "Original Creation Date": NOW - DAY,
            "Description": "a description",
            "Comment": "a comment",
            "Sensitive": True,
            "Extractable": False,
        }
        uid = create(server, values)
        assert server.read(uid, values) == values
        derived = {"Always Sensitive": True, "Never Extractable": True}
        assert server.read(uid, derived) == derived

    def test_2_attributes_that_the_server_sets(self, server):
        uid = create(server, {})
        values = {"Unique Identifier": uid, "Object Type": ObjectType.SYMMETRIC_KEY, "State": State.PRE_ACTIVE}
        assert server.read(uid, [*values, "Fresh"]) == {**values, "Fresh": True}
        digest = hashlib.sha256(material(server, uid, KeyFormatType.RAW)).digest()
        assert one(server.read(uid, ["Digest"])["Digest"], "DIGEST_VALUE") == digest
        generator = server.read(uid, ["Random Number Generator"])["Random Number Generator"]
        assert one(generator, "RNG_ALGORITHM") == enums.RNGAlgorithm.UNSPECIFIED

        code = [("REVOCATION_REASON_CODE", enums.RevocationReasonCode.KEY_COMPROMISE)]
        server.call(Operation.REVOKE, uid, [("REVOCATION_REASON", code), ("COMPROMISE_OCCURRENCE_DATE", NOW - DAY)])
        values = {"State": State.COMPROMISED, "Revocation Reason": code, "Compromise Occurrence Date": NOW - DAY}
        assert server.read(uid, values) == values
        dates = server.read(uid, ["Initial Date", "Compromise Date", "Last Change Date"])
        assert NOW - DAY < dates["Initial Date"] <= dates["Compromise Date"] <= dates["Last Change Date"]

    def test_2_a_key_whose_value_is_elsewhere_is_not_supported(self, server):
        block = key_block(KeyFormatType.RAW, None, Algorithm.AES, 256)
        assert reason(server.register, ObjectType.SYMMETRIC_KEY, "SYMMETRIC_KEY", block) == ResultReason.INVALID_FIELD
        kind = enums.KeyValueLocationType.URI
        location = [("KEY_VALUE_LOCATION_VALUE", "urn:elsewhere"), ("KEY_VALUE_LOCATION_TYPE", kind)]
        assert reason(create, server, {"Key Value Location": location}) == ResultReason.INVALID_FIELD
        assert reason(server.locate, {"Key Value Present": False}) == ResultReason.INVALID_FIELD

    def test_3_operations(self, server):
        named = {"Name": name(unique())}
        uid = create(server, named)
        assert server.locate(named) == [uid]
        server.call(Operation.CHECK, uid, [("CRYPTOGRAPHIC_USAGE_MASK", 0x04)])
        signing = [("CRYPTOGRAPHIC_USAGE_MASK", 0x01)]
        assert reason(server.call, Operation.CHECK, uid, signing) == ResultReason.PERMISSION_DENIED
        assert len(one(server.call(Operation.GET, uid), "KEY_MATERIAL")) == 32

        server.call(Operation.ADD_ATTRIBUTE, uid, attributes({"Comment": "first"}))
        assert "Comment" in every(server.call(Operation.GET_ATTRIBUTE_LIST, uid), "ATTRIBUTE_NAME")
        server.call(Operation.MODIFY_ATTRIBUTE, uid, attributes({"Comment": "second"}))
        assert server.read(uid, ["Comment"]) == {"Comment": "second"}
        server.call(Operation.DELETE_ATTRIBUTE, uid, [("ATTRIBUTE_NAME", "Comment")])
        assert server.read(uid, ["Comment"]) == {}

        code = [("REVOCATION_REASON_CODE", enums.RevocationReasonCode.SUPERSEDED)]
        for operation, fields, state in [
            (Operation.ACTIVATE, [], State.ACTIVE),
            (Operation.REVOKE, [("REVOCATION_REASON", code)], State.DEACTIVATED),
            (Operation.DESTROY, [], State.DESTROYED),
        ]:
            server.call(operation, uid, fields)
            assert server.read(uid, ["State"]) == {"State": state}

        assert Operation.DISCOVER_VERSIONS in every(server.batch([QUERY])[0], "OPERATION")
        versions = every(server.call(Operation.DISCOVER_VERSIONS), "PROTOCOL_VERSION")
        assert [("PROTOCOL_VERSION_MAJOR", 1), ("PROTOCOL_VERSION_MINOR", 4)] in versions

    def test_4_and_6_header_fields_and_message_format(self, server):
        header = [
            ("MAXIMUM_RESPONSE_SIZE", 4096),
            ("CLIENT_CORRELATION_VALUE", "client 1"),
            ("SERVER_CORRELATION_VALUE", "server 1"),
            ("ASYNCHRONOUS_INDICATOR", True),
            ("ATTESTATION_CAPABLE_INDICATOR", True),
            ("BATCH_ORDER_OPTION", True),
            ("TIME_STAMP", NOW),
        ]
        item = [("OPERATION", Operation.QUERY), ("UNIQUE_BATCH_ITEM_ID", b"item 1"), ("REQUEST_PAYLOAD", QUERY[1])]
        response = server.exchange([item], header)
        assert [tag for tag, _ in response] == ["RESPONSE_HEADER", "BATCH_ITEM"]
        tags = [tag for tag, _ in one(response, "RESPONSE_HEADER")]
        assert tags == ["PROTOCOL_VERSION", "TIME_STAMP", "CLIENT_CORRELATION_VALUE", "BATCH_COUNT"]
        assert one(response, "PROTOCOL_VERSION_MINOR") == 4
        assert one(response, "CLIENT_CORRELATION_VALUE") == "client 1"
        assert one(response, "BATCH_COUNT") == 1
        assert one(response, "BATCH_ITEM")[:3] == [*item[:2], ("RESULT_STATUS", ResultStatus.SUCCESS)]
        assert reason(server.batch, [QUERY], [("MAXIMUM_RESPONSE_SIZE", 256)]) == ResultReason.RESPONSE_TOO_LARGE

    def test_4_batch_error_continuation(self, server):
        def statuses(option):
            header = [("BATCH_ERROR_CONTINUATION_OPTION", enums.BatchErrorContinuationOption[option])]
            return [one(item, "RESULT_STATUS") for item in server.send([QUERY, GET_ABSENT, QUERY], header)]

        success = ResultStatus.SUCCESS
        failure = ResultStatus.OPERATION_FAILED
        assert statuses("STOP") == [success, failure]
        assert statuses("CONTINUE") == [success, failure, success]
        assert statuses("UNDO") == [failure]

    @pytest.mark.parametrize(
        ("is_critical", "status"), [(False, ResultStatus.SUCCESS), (True, ResultStatus.OPERATION_FAILED)]
    )
    def test_4_only_a_critical_message_extension_is_rejected(self, server, is_critical, status):
        extension = [("VENDOR_IDENTIFICATION", "x"), ("CRITICALITY_INDICATOR", is_critical), ("VENDOR_EXTENSION", [])]
        item = [("OPERATION", Operation.QUERY), ("REQUEST_PAYLOAD", QUERY[1]), ("MESSAGE_EXTENSION", extension)]
        assert one(server.exchange([item]), "RESULT_STATUS") == status

    def test_5_id_placeholder(self, server):
        named = {"Name": name(unique())}
        created, activated = server.batch([creation(named), (Operation.ACTIVATE, [])])
        _, fetched = server.batch([(Operation.LOCATE, attributes(named)), (Operation.GET, [])])
        assert len({one(payload, "UNIQUE_IDENTIFIER") for payload in [created, activated, fetched]}) == 1

    def test_7_a_client_needs_a_certificate(self, address):
        def query():
            connection = Connection(address, tls_context(has_certificate=False))
            with connection.socket:
                connection.batch([QUERY])

        with pytest.raises(OSError, match=r"CERTIFICATE_REQUIRED|reset|Broken pipe|EOF"):
            query()

    def test_8_every_ttlv_type_that_a_client_may_store(self, server):
        kinds = [[("COMMENT", "x")], -7, BigInteger(2**70), Enumeration(5), True, "é", b"\0\1", NOW]
        values = {f"x-{index}": value for index, value in enumerate(kinds)}
        assert server.read(create(server, values), values) == values

    def test_9_tls_1_2_works_but_not_with_the_mandatory_cipher_suites(self, address):
        context = tls_context()
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        connection = Connection(address, context)
        with connection.socket:
            connection.batch([QUERY])
        context.set_ciphers("AES128-SHA256:AES256-SHA256")
        with pytest.raises(ssl.SSLError, match="HANDSHAKE_FAILURE"):
            Connection(address, context)

    def test_10_error_handling(self, server):
        named = {"Name": name(unique())}
        uid = create(server, named)
        server.call(Operation.ACTIVATE, uid)
        assert reason(server.batch, [GET_ABSENT]) == ResultReason.ITEM_NOT_FOUND
        assert reason(create, server, named) == ResultReason.INVALID_FIELD
        for operation, fields, expected in [
            (Operation.ARCHIVE, [], ResultReason.OPERATION_NOT_SUPPORTED),
            (Operation.ACTIVATE, [], ResultReason.PERMISSION_DENIED),
            (Operation.DESTROY, [], ResultReason.PERMISSION_DENIED),
            (Operation.GET, [("KEY_FORMAT_TYPE", KeyFormatType.PKCS_1)], ResultReason.KEY_FORMAT_TYPE_NOT_SUPPORTED),
            (Operation.MODIFY_ATTRIBUTE, attributes({"State": State.PRE_ACTIVE}), ResultReason.PERMISSION_DENIED),
            (Operation.DELETE_ATTRIBUTE, [("ATTRIBUTE_NAME", "Comment")], ResultReason.ITEM_NOT_FOUND),
        ]:
            assert reason(server.call, operation, uid, fields) == expected, operation
        # This also ends the connection.
        assert reason(server.batch, []) == ResultReason.INVALID_MESSAGE

    def test_10_errors_that_differ_from_the_specification(self, server):
        named = {"Name": name(unique())}
        create(server, named)
        uid = create(server, {})
        assert reason(server.call, Operation.ADD_ATTRIBUTE, uid, attributes(named)) == ResultReason.INVALID_FIELD
        absent = attributes({"Comment": "first"})
        assert reason(server.call, Operation.MODIFY_ATTRIBUTE, uid, absent) == ResultReason.ITEM_NOT_FOUND
        too_many = {f"x-{index}": index for index in range(129)}
        assert reason(create, server, too_many) == ResultReason.INVALID_FIELD
        server.call(Operation.ACTIVATE, uid, [("UNIQUE_IDENTIFIER", uid), ("COMMENT", "not a field of Activate")])
        server.call(Operation.REVOKE, uid, [("REVOCATION_REASON", [("REVOCATION_REASON_CODE", Enumeration(99))])])
        server.call(Operation.DESTROY, uid)
        assert reason(server.call, Operation.DESTROY, uid) == ResultReason.ITEM_NOT_FOUND


class TestSymmetricKeyLifecycle:
    def test_aes_keys_are_created_and_fetched_in_both_formats(self, server):
        uid = create(server, USAGE_DATES)
        values = {**AES_256, **USAGE_DATES, "Object Type": ObjectType.SYMMETRIC_KEY}
        assert server.read(uid, values) == values
        raw = material(server, uid, KeyFormatType.RAW)
        assert material(server, uid, KeyFormatType.TRANSPARENT_SYMMETRIC_KEY) == [("KEY", raw)]

    def test_3des_keys_are_stored_but_not_created(self, server):
        key = os.urandom(24)
        block = key_block(KeyFormatType.RAW, key, Algorithm.TRIPLE_DES, 168)
        uid = server.register(ObjectType.SYMMETRIC_KEY, "SYMMETRIC_KEY", block)
        assert material(server, uid, KeyFormatType.RAW) == key
        with pytest.raises(Failure):
            create(server, {"Cryptographic Algorithm": Algorithm.TRIPLE_DES, "Cryptographic Length": 168})


class TestAsymmetricKeyLifecycle:
    def test_a_generated_pair_is_fetched_as_pkcs_but_not_as_transparent_keys(self, server):
        values = {"Cryptographic Algorithm": Algorithm.RSA, "Cryptographic Length": 2048, **USAGE_DATES}
        pair = server.call(Operation.CREATE_KEY_PAIR, None, [("COMMON_TEMPLATE_ATTRIBUTE", attributes(values))])
        private = one(pair, "PRIVATE_KEY_UNIQUE_IDENTIFIER")
        public = one(pair, "PUBLIC_KEY_UNIQUE_IDENTIFIER")
        for uid, object_type in [(private, ObjectType.PRIVATE_KEY), (public, ObjectType.PUBLIC_KEY)]:
            assert server.read(uid, [*values, "Object Type"]) == {**values, "Object Type": object_type}
            transparent = KeyFormatType[f"TRANSPARENT_RSA_{object_type.name}"]
            assert reason(material, server, uid, transparent) == ResultReason.KEY_FORMAT_TYPE_NOT_SUPPORTED

        der = serialization.Encoding.DER
        key = serialization.load_der_private_key(material(server, private, KeyFormatType.PKCS_8), None)
        pkcs1 = key.private_bytes(der, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption())
        assert material(server, private, KeyFormatType.PKCS_1) == pkcs1
        pkcs1 = key.public_key().public_bytes(der, serialization.PublicFormat.PKCS1)
        assert material(server, public, KeyFormatType.PKCS_1) == pkcs1

    @pytest.mark.parametrize("kind", ["PRIVATE_KEY", "PUBLIC_KEY"])
    def test_transparent_keys_are_stored(self, server, kind):
        numbers = rsa.generate_private_key(65537, 2048).private_numbers()
        exponent = ("PRIVATE_EXPONENT", numbers.d) if kind == "PRIVATE_KEY" else ("PUBLIC_EXPONENT", 65537)
        fields = [(tag, BigInteger(number)) for tag, number in [("MODULUS", numbers.public_numbers.n), exponent]]
        key_format = KeyFormatType[f"TRANSPARENT_RSA_{kind}"]
        uid = server.register(ObjectType[kind], kind, key_block(key_format, fields, Algorithm.RSA, 2048))
        assert material(server, uid, key_format) == fields


class TestOpaqueManagedObjectStore:
    def test_an_opaque_object_is_registered_and_fetched(self, server):
        fields = [("OPAQUE_DATA_TYPE", Enumeration(0x8000_0001)), ("OPAQUE_DATA_VALUE", os.urandom(100))]
        uid = server.register(ObjectType.OPAQUE_DATA, "OPAQUE_OBJECT", fields)
        assert server.read(uid, ["Object Type"]) == {"Object Type": ObjectType.OPAQUE_DATA}
        assert one(server.call(Operation.GET, uid), "OPAQUE_OBJECT") == fields


class TestTapeLibrary:
    def test_a_key_is_found_by_its_identifier_and_by_its_barcode(self, server):
        information = [("APPLICATION_NAMESPACE", "LIBRARY-LTO"), ("APPLICATION_DATA", unique(64))]
        identifier = {"Application Specific Information": information}
        barcode = {"Alternative Name": alternative_name(unique(8))}
        ordered = [("BATCH_ORDER_OPTION", True)]
        _, written = server.batch([creation(identifier | barcode), (Operation.GET, [])], ordered)
        search = attributes({"Object Type": ObjectType.SYMMETRIC_KEY, **identifier})
        _, read = server.batch([(Operation.LOCATE, search), (Operation.GET, [])], ordered)
        assert read == written
        assert one(read, "KEY_FORMAT_TYPE") == KeyFormatType.RAW
        assert len(one(read, "KEY_MATERIAL")) == 32
        assert server.locate(barcode) == [one(read, "UNIQUE_IDENTIFIER")]

    def test_the_minimum_sizes_of_attributes(self, server):
        values = {f"x-{unique(62)}": unique(256) for _ in range(30)}
        values |= {"x-integer": 7, "x-date": NOW, "Name": name(unique(256))}
        assert server.read(create(server, values), values) == values

    def test_a_batch_of_32_runs_in_order(self, server):
        additions = [(Operation.ADD_ATTRIBUTE, attributes({"x-step": step})) for step in range(30)]
        reading = (Operation.GET_ATTRIBUTES, [("ATTRIBUTE_NAME", "x-step")])
        *_, steps = server.batch([creation({}), *additions, reading], [("BATCH_ORDER_OPTION", True)])
        assert every(steps, "ATTRIBUTE_VALUE") == list(range(30))
