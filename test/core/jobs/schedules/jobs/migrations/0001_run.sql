create table run (place serial, slot timestamptz not null, release text not null);
