"""Orders in Avro, with 200 B on average. They are joined from encoded pieces, because Python encodes slowly."""

import json
import random
import struct
from collections.abc import Iterator
from statistics import fmean
from string import ascii_lowercase

VALUE_BYTES = 200
PIECES = 65_536
RECORDS_PER_MILLISECOND = 10
STATUSES = ["PLACED", "PAID", "SHIPPED", "DELIVERED", "RETURNED"]
COUNTRIES = ["BR", "CA", "DE", "ES", "FR", "GB", "IN", "IT", "JP", "NL", "PL", "US"]
FIELDS = {
    "id": "string",
    "created": {"type": "long", "logicalType": "timestamp-millis"},
    "customer_id": "long",
    "email": "string",
    "country": "string",
    "status": {"type": "enum", "name": "Status", "symbols": STATUSES},
    "quantity": "int",
    "amount": "double",
    "is_gift": "boolean",
    "coupon": ["null", "string"],
    "note": "string",
}
SCHEMA = json.dumps(
    {"type": "record", "name": "Order", "fields": [{"name": name, "type": kind} for name, kind in FIELDS.items()]}
)


def avro_long(number: int) -> bytes:
    """Encodes a number that is not negative."""
    rest = number << 1
    encoded = bytearray()
    while rest > 0x7F:
        encoded.append(rest & 0x7F | 0x80)
        rest >>= 7
    encoded.append(rest)
    return bytes(encoded)


def avro_string(text: str) -> bytes:
    encoded = text.encode()
    return avro_long(len(encoded)) + encoded


class Orders:
    """Each order has a random id, a rising time, and one of 65 536 customers, purchases and notes each."""

    def __init__(self) -> None:
        self.random = random.Random(1)
        self.words = ["".join(self.random.choices(ascii_lowercase, k=self.random.randint(3, 9))) for _ in range(5000)]
        self.customers = [self.customer() for _ in range(PIECES)]
        self.purchases = [self.purchase() for _ in range(PIECES)]

        # The framing, the id, the time and the note's length take 5, 33, 6 and 2 bytes.
        other_bytes = 46 + fmean(map(len, self.customers)) + fmean(map(len, self.purchases))
        self.notes = [self.note(round(VALUE_BYTES - other_bytes)) for _ in range(PIECES)]

    def customer(self) -> bytes:
        first_name, last_name, company = self.random.choices(self.words, k=3)
        email = f"{first_name}.{last_name}@{company}.example"
        return avro_long(self.random.randrange(10**9)) + avro_string(email) + avro_string(self.random.choice(COUNTRIES))

    def purchase(self) -> bytes:
        status = avro_long(self.random.randrange(len(STATUSES)))
        quantity = avro_long(self.random.randint(1, 20))
        amount = struct.pack("<d", round(self.random.lognormvariate(4, 1), 2))
        is_gift = bytes([self.random.random() < 0.1])
        coupon = avro_long(0)
        if self.random.random() < 0.3:
            coupon = avro_long(1) + avro_string(f"SAVE-{self.random.randrange(500)}")
        return status + quantity + amount + is_gift + coupon

    def note(self, mean_bytes: int) -> bytes:
        text = " ".join(self.random.choices(self.words, k=40))
        return avro_string(text[: mean_bytes + self.random.randint(-30, 30)])

    def values(self, schema_id: int) -> Iterator[bytes]:
        """Yields values in Confluent's framing, without end."""
        start = struct.pack(">bi", 0, schema_id) + avro_long(32)
        bits = self.random.getrandbits
        created_ms = 1_800_000_000_000
        while True:
            created_ms += 1
            created = avro_long(created_ms)
            for _ in range(RECORDS_PER_MILLISECOND):
                pieces = self.customers[bits(16)], self.purchases[bits(16)], self.notes[bits(16)]
                yield b"%b%032x%b%b%b%b" % (start, bits(128), created, *pieces)
