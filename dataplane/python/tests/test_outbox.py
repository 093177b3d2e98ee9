"""The rows that the outbox helper writes."""

import unittest
import uuid
from types import SimpleNamespace

from fairlead import FairleadError, Operation, outbox


def insert(key):
    connection = SimpleNamespace(execute=lambda sql, row: None)
    return outbox.insert(connection, Operation("mail")(None, key=key), tenant="acme")


class Keys(unittest.TestCase):
    def test_the_standard_forms_of_a_uuid_are_one_row(self):
        key = uuid.uuid4()
        for text in str(key), str(key).upper(), key.hex, key.urn, f"{{{key}}}":
            self.assertEqual(insert(text), str(key))

    def test_other_keys_do_not_become_a_uuid(self):
        digits = "3" * 30
        for text in f"1-2{digits}", f"12-{digits}", f"1_{digits}", f"0x{digits}":
            with self.subTest(text), self.assertRaises(FairleadError):
                insert(text)
