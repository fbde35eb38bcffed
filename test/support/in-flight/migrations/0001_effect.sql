-- There is no key, so that a repeated effect is visible.
create table effect (line text not null);
