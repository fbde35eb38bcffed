create table hits (tenant text not null, id text not null, primary key (tenant, id));
