import { sql } from 'holdfast/services'

export const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
