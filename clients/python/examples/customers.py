"""A shop on SQLAlchemy that gives each customer a key, from sign-up to erasure.

Needs the packages `sqlalchemy` and `cryptography`. docs/using/customer-keys.md explains the design.
"""

import uuid
from datetime import timedelta

from sqlalchemy import Engine, ForeignKey, create_engine, delete, select, update
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

from strongroom import CacheLimits, Client, EnvelopeItem, Problem
from strongroom.problems import AlreadyExists

MAX_AGE = timedelta(minutes=1)
"""How long another process may still use a key after it was disabled or rotated."""
CARD_AAD = b"orders.card"


class Base(DeclarativeBase):
    """The tables of the shop."""


class Customer(Base):
    """The owner of one key."""

    __tablename__ = "customers"

    id: Mapped[uuid.UUID] = mapped_column(primary_key=True)


class Order(Base):
    """A row with an encrypted column. A `TypeDecorator` cannot encrypt it, because that does not see the row."""

    __tablename__ = "orders"

    # The application chooses the id, because the envelope needs it before the row is inserted.
    id: Mapped[uuid.UUID] = mapped_column(primary_key=True)
    customer_id: Mapped[uuid.UUID] = mapped_column(ForeignKey("customers.id"), index=True)
    card_envelope: Mapped[bytes]

    def card_item(self, data: bytes) -> EnvelopeItem:
        """Bind a card to this customer, column and row, so that it cannot be decrypted anywhere else."""
        # As text, it can also be given to `strongroom decrypt --local-aad`.
        row = str(self.id).encode()
        return EnvelopeItem(key_name(self.customer_id), data, aad=CARD_AAD, local_aad=row)


def key_name(customer_id: uuid.UUID) -> str:
    """Names stay in the audit log, so they must contain no personal data."""
    return f"cust-{customer_id}"


def checked(result: bytes | Problem) -> bytes:
    """Raise the problem of an item that must not fail."""
    if isinstance(result, Problem):
        raise result
    return result


class Shop:
    """Create one for each process, and share it between threads: it holds the cache of data keys.

    `client` needs only the service's policy from the guide, which does not allow it to rotate or destroy keys.
    """

    def __init__(self, client: Client, engine: Engine) -> None:
        self.client, self.engine = client, engine
        self.envelopes = client.envelopes(cache=CacheLimits(max_age=MAX_AGE))

    def sign_up(self, customer_id: uuid.UUID) -> None:
        """Create the key before the row, so that every customer has one. After a failure, repeat the call."""
        key = key_name(customer_id)
        try:
            self.client.keys.create(key, labels={"kind": "customer"})
        except AlreadyExists:
            # This raises `WrongState` if the key belongs to a customer who was suspended or erased.
            self.client.data_key(key, aad=CARD_AAD)
        with Session(self.engine) as session, session.begin():
            session.merge(Customer(id=customer_id))

    def add_orders(self, cards: list[tuple[uuid.UUID, str]]) -> None:
        """Store an order for each pair of a customer and a card."""
        orders = [Order(id=uuid.uuid7(), customer_id=customer_id) for customer_id, _ in cards]
        items = [order.card_item(card.encode()) for order, (_, card) in zip(orders, cards, strict=True)]
        for order, result in zip(orders, self.envelopes.encrypt_many(items), strict=True):
            order.card_envelope = checked(result)
        with Session(self.engine) as session, session.begin():
            session.add_all(orders)

    def change_card(self, order_id: uuid.UUID, card: str) -> None:
        """Replace the card of one order."""
        with Session(self.engine) as session, session.begin():
            order = session.get_one(Order, order_id)
            [result] = self.envelopes.encrypt_many([order.card_item(card.encode())])
            order.card_envelope = checked(result)

    def page(self, *, after: uuid.UUID = uuid.NIL, size: int = 100) -> dict[uuid.UUID, str | Problem]:
        """The cards of any customers' orders, with at most one request. A suspended customer fails alone."""
        with Session(self.engine) as session:
            orders = session.scalars(select(Order).where(Order.id > after).order_by(Order.id).limit(size)).all()
        cards = self.envelopes.decrypt_many(order.card_item(order.card_envelope) for order in orders)
        return {
            order.id: card if isinstance(card, Problem) else card.decode()
            for order, card in zip(orders, cards, strict=True)
        }

    def rewrap_orders(self, *, size: int = 1000) -> dict[uuid.UUID, Problem]:
        """Move all envelopes to their keys' primary versions, and return the orders that failed.

        Start `MAX_AGE` after the rotation, when no process encrypts with an old version. It is safe to repeat.
        """
        failed: dict[uuid.UUID, Problem] = {}
        after = uuid.NIL
        while True:
            with Session(self.engine) as session:
                orders = session.scalars(select(Order).where(Order.id > after).order_by(Order.id).limit(size)).all()
            if not orders:
                return failed
            results = self.envelopes.rewrap_many(order.card_item(order.card_envelope) for order in orders)
            with self.engine.begin() as connection:
                for order, result in zip(orders, results, strict=True):
                    if isinstance(result, Problem):
                        failed[order.id] = result
                    elif result != order.card_envelope:
                        # A card that was changed meanwhile is already under the new version, and must stay.
                        is_unchanged = (Order.id == order.id) & (Order.card_envelope == order.card_envelope)
                        connection.execute(update(Order).where(is_unchanged).values(card_envelope=result))
            after = orders[-1].id

    def erase(self, customer_id: uuid.UUID, officer: Client) -> None:
        """Delete the customer. Once the key is destroyed, their rows in database backups are unreadable too.

        `officer` needs the role `officer`. Keep its credential out of the processes that serve customers.
        """
        key = key_name(customer_id)
        if officer.keys.read(key).state not in ("destruction_scheduled", "destroyed"):
            officer.keys.schedule_destruction(key)
        self.envelopes.clear_cache(key)
        with self.engine.begin() as connection:
            connection.execute(delete(Order).where(Order.customer_id == customer_id))
            connection.execute(delete(Customer).where(Customer.id == customer_id))


def main() -> None:
    engine = create_engine("sqlite://")
    Base.metadata.create_all(engine)
    # The token of `strongroom dev` has all roles. In production, these two have different credentials.
    with Client() as client, Client() as officer:
        shop, first, second = Shop(client, engine), uuid.uuid4(), uuid.uuid4()
        shop.sign_up(first)
        shop.sign_up(second)
        shop.add_orders([(first, "4111 1111"), (first, "4111 2222"), (second, "5500 0000")])
        print("all cards:", list(shop.page().values()))

        officer.keys.rotate(key_name(first))
        # This is the only process, so it can drop its cached keys instead of waiting for MAX_AGE.
        shop.envelopes.clear_cache()
        if not shop.rewrap_orders():
            officer.keys.disable_version(key_name(first), 1)

        shop.erase(second, officer)
        print("after a rotation and an erasure:", list(shop.page().values()))
    engine.dispose()


if __name__ == "__main__":
    main()
