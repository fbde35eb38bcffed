create table orders (id text primary key);
-- These two have no unique constraint, so that a repeated effect is visible.
create table effects (name text not null);
create table vendor_calls (name text not null, idempotency_key text not null);
-- The vendor holds the calls with these names until the row is deleted.
create table held_calls (name text primary key);
