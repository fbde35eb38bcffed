-- It has no unique constraint, so that a repeated commit shows as a second row.
create table delivered (kind text not null, item text not null, position serial);
create table handled (item text not null);
