/**
 * An unmodified program that retries an unreachable address forever, without backoff.
 */
import { createServer } from 'node:http'

async function retryForever(): Promise<void> {
  for (;;) await fetch('http://one:7000/').catch(() => undefined)
}

for (let each = 0; each < 4; each += 1) void retryForever()
createServer((_request, response) => response.end('up')).listen(80)
