create table copies (number int primary key, id text not null);
