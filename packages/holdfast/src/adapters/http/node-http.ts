/**
 * `node:http`, and nothing that it need not load.
 *
 * Whoever imports a module of Node's evaluates each of its exports. One of this one's is `WebSocket`, which
 * loads all of `fetch`: 40 of the 46 ms that the import takes on Node 24.
 */
export const http: typeof import('node:http') = process.getBuiltinModule('node:http')
