/**
 * Preloaded into a stand-in: ends it when the process that started it is gone, even by `kill -9`.
 */
process.stdin.on('end', () => process.exit(0))
process.stdin.on('error', () => process.exit(0))
// Without keeping it alive: a program that closes its server has ended.
process.stdin.resume()
process.stdin.unref()
