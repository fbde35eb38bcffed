import { sql } from 'holdfast'

export const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
