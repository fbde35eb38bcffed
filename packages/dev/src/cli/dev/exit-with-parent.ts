/**
 * Preloaded into each stub process to make it exit when its parent dies, even by `kill -9`.
 */
process.stdin.on('end', () => process.exit(0))
process.stdin.on('error', () => process.exit(0))
// Standard input must not keep the process alive after the stub has closed its server.
process.stdin.resume()
process.stdin.unref()
