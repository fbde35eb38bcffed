CREATE TABLE "products" (
	"sku" text PRIMARY KEY NOT NULL,
	"cents" integer NOT NULL,
	"available" integer NOT NULL
);
