create table photo (album text not null, title text not null, sizes text not null, primary key (album, title));
