/**
 * The `node:http` module, loaded without evaluating its lazy exports.
 *
 * Importing a built-in module evaluates all its exports. One of them is `WebSocket`, which loads
 * the whole `fetch` implementation and accounts for 40 of the 46 ms that the import takes on
 * Node.js 24.
 */
export const http: typeof import('node:http') = process.getBuiltinModule('node:http')
