/**
 * Reads the schema of a Prisma client. Its native engine sets the search path, but a driver adapter writes the schema
 * into each statement, so the connection does not reveal it.
 */
import type { LibrarySchema } from '../schema-choice.ts'
import { hasMethods, invoke, member } from './members.ts'

const schemas = new WeakMap<object, LibrarySchema>()

/**
 * The client names the `?schema=` of the adapter's URL, which a worker with that URL would use, or else the adapter's
 * option `schema`. Its models ignore both the URL and the search path: without the option, they are in `public`.
 */
export function adapterSchemaOf(tx: unknown): LibrarySchema | undefined {
  const config = member(tx, '_engine', 'config')
  if (typeof config !== 'object' || config === null || !member(config, 'adapter')) return undefined
  return schemas.getOrInsertComputed(config, readSchema)
}

function readSchema(config: object): LibrarySchema {
  const adapter = member(config, 'adapter')
  const url = member(adapter, 'config', 'connectionString')
  const query = typeof url === 'string' ? /\?([^#]*)/.exec(url)?.[1] : undefined
  // Prisma 5 hides the adapter behind a wrapper.
  const option = hasMethods(adapter, 'getConnectionInfo')
    ? member(invoke(adapter, 'getConnectionInfo'), 'value', 'schemaName')
    : member(adapter, 'options', 'schema')
  const name = new URLSearchParams(query).get('schema') || option
  const source = member(config, 'inlineSchema')
  const hasOwnSchemas = typeof source === 'string' && /^\s*@@schema\(/m.test(source)
  const fallback = hasOwnSchemas ? undefined : 'public'
  return {
    // `public` is the default, and leaves the decision to the search path.
    named: typeof name === 'string' && name !== '' && name !== 'public' ? name : undefined,
    ofModels: typeof option === 'string' && option !== '' ? option : fallback,
  }
}
