"""An encrypted column for SQLAlchemy, with a lookup by value and a rewrap after a rotation.

Needs the packages `sqlalchemy` and `cryptography`.
"""

from contextlib import suppress
from datetime import timedelta

from sqlalchemy import Dialect, LargeBinary, TypeDecorator, create_engine, select, type_coerce, update
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, validates

from strongroom import CacheLimits, Client
from strongroom.problems import AlreadyExists

client = Client()
# With the cache, most rows need no request. A revocation then takes up to a minute.
envelope = client.envelope("customers", cache=CacheLimits(max_age=timedelta(minutes=1)))


class EncryptedText(TypeDecorator[str]):
    """Text that the database sees only in an envelope. It cannot be moved to a column with another `aad`."""

    impl = LargeBinary
    cache_ok = True

    def __init__(self, aad: bytes) -> None:
        super().__init__()
        self.aad = aad

    def process_bind_param(self, value: str | None, dialect: Dialect) -> bytes | None:  # noqa: ARG002
        """Encrypt on the way to the database."""
        return None if value is None else envelope.encrypt(value.encode(), aad=self.aad)

    def process_result_value(self, value: bytes | None, dialect: Dialect) -> str | None:  # noqa: ARG002
        """Decrypt on the way back."""
        return None if value is None else envelope.decrypt(value, aad=self.aad).decode()


def lookup_value(email: str) -> bytes:
    """Equal texts have different envelopes, so searches use a MAC. Its version is fixed, so that it stays the same."""
    return client.mac("customers-lookup", email.lower().encode(), version=1).mac


class Base(DeclarativeBase):
    """The tables of this example."""


EMAIL_AAD = b"customers.email"


class Customer(Base):
    """A row with one encrypted column."""

    __tablename__ = "customers"

    id: Mapped[int] = mapped_column(primary_key=True)
    email: Mapped[str] = mapped_column(EncryptedText(EMAIL_AAD))
    email_lookup: Mapped[bytes] = mapped_column(unique=True)

    @validates("email")
    def _keep_lookup_current(self, _: str, email: str) -> str:
        self.email_lookup = lookup_value(email)
        return email


def rewrap_emails(session: Session) -> None:
    """Bring every envelope under the primary version. A row that changes meanwhile is left as it is."""
    stored = type_coerce(Customer.email, LargeBinary)
    for number, old in session.execute(select(Customer.id, stored)).all():
        new = type_coerce(envelope.rewrap(old, aad=EMAIL_AAD), LargeBinary)
        change = update(Customer).where(Customer.id == number, stored == old).values(email=new)
        session.execute(change, execution_options={"synchronize_session": False})
    session.commit()


with client:
    with suppress(AlreadyExists):
        client.keys.create("customers")
        client.keys.create("customers-lookup", algorithm="hmac-sha256")
    engine = create_engine("sqlite://")
    Base.metadata.create_all(engine)
    with Session(engine) as session:
        session.add_all([Customer(email=f"customer{number}@example.com") for number in range(3)])
        session.commit()

        newest = client.keys.rotate("customers").primary_version
        rewrap_emails(session)
        client.keys.update("customers", decrypt_from=newest)
        envelope.clear_cache()

        found = session.scalars(select(Customer).filter_by(email_lookup=lookup_value("Customer1@example.com"))).one()
        assert found.email == "customer1@example.com"
        print("row", found.id, "is", found.email, "under version", newest)
    engine.dispose()
