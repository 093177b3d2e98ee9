"""The application's own data. Every write that a handler makes is safe to repeat."""

from __future__ import annotations

import secrets
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Literal

STATE = Path(__file__).resolve().parent / "state"
ACTIVITY_SHOWN_MAX = 10

Kind = Literal["reply", "import", "digest"]

# The foreign keys stop a late handler from writing data for a deleted customer.
SCHEMA = """
PRAGMA journal_mode = WAL;
CREATE TABLE IF NOT EXISTS customers (id TEXT PRIMARY KEY, plan TEXT, session TEXT UNIQUE);
CREATE TABLE IF NOT EXISTS tickets (
    customer TEXT REFERENCES customers ON DELETE CASCADE, number TEXT, subject TEXT,
    PRIMARY KEY (customer, number));
CREATE TABLE IF NOT EXISTS activity (
    customer TEXT REFERENCES customers ON DELETE CASCADE, id TEXT, kind TEXT, title TEXT,
    result TEXT, PRIMARY KEY (customer, id));
"""


def query(sql: str, *values: object) -> list[sqlite3.Row]:
    with closing(sqlite3.connect(STATE / "helpdesk.db", timeout=30)) as connection, connection:
        connection.row_factory = sqlite3.Row
        connection.execute("PRAGMA foreign_keys = ON")
        return connection.execute(sql, values).fetchall()


def create_tables() -> None:
    for statement in SCHEMA.split(";"):
        query(statement)


def add_customer(customer: str, plan: str) -> str | None:
    """Return the new customer's session, or None if the name is taken."""
    session = secrets.token_urlsafe()
    try:
        query("INSERT INTO customers VALUES (?, ?, ?)", customer, plan, session)
    except sqlite3.IntegrityError:
        return None
    return session


def find_customer(session: str) -> sqlite3.Row | None:
    return next(iter(query("SELECT id, plan FROM customers WHERE session = ?", session)), None)


def set_plan(customer: str, plan: str) -> None:
    query("UPDATE customers SET plan = ? WHERE id = ?", plan, customer)


def delete_customer(customer: str) -> bool:
    """Delete a customer with all its data, and report whether it existed."""
    found = query("SELECT id FROM customers WHERE id = ?", customer)
    query("DELETE FROM customers WHERE id = ?", customer)
    return bool(found)


def save_ticket(customer: str, number: str, subject: str) -> None:
    query("INSERT OR REPLACE INTO tickets VALUES (?, ?, ?)", customer, number, subject)


def count_tickets(customer: str) -> int:
    return int(query("SELECT count(*) FROM tickets WHERE customer = ?", customer)[0][0])


def add_activity(customer: str, item: str, kind: Kind, title: str) -> None:
    """Record a job or a job batch under its ID. Its result may have arrived first."""
    sql = """INSERT INTO activity (customer, id, kind, title) VALUES (?, ?, ?, ?)
        ON CONFLICT (customer, id) DO UPDATE SET kind = excluded.kind, title = excluded.title"""
    query(sql, customer, item, kind, title)


def save_result(customer: str, item: str, result: str) -> None:
    sql = """INSERT INTO activity (customer, id, result) VALUES (?, ?, ?)
        ON CONFLICT (customer, id) DO UPDATE SET result = excluded.result"""
    query(sql, customer, item, result)


def recent_activity(customer: str) -> list[sqlite3.Row]:
    sql = "SELECT * FROM activity WHERE customer = ? AND kind NOT NULL ORDER BY rowid DESC LIMIT ?"
    return query(sql, customer, ACTIVITY_SHOWN_MAX)
