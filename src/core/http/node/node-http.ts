/**
 * The `node:http` module, loaded without evaluating its lazy exports.
 *
 * Importing a built-in module evaluates all its exports. One of them is `WebSocket`, which loads
 * the whole `fetch` implementation and accounts for most of the time that the import takes.
 */
export const http: typeof import('node:http') = process.getBuiltinModule('node:http')
