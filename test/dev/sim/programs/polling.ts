/**
 * An unmodified program that polls another one, sending each request as soon as the previous one
 * completes.
 */
import { createServer } from 'node:http'

async function poll(): Promise<void> {
  for (;;) await fetch('http://server:8080/time')
}

void poll()
createServer((_request, response) => response.end('up')).listen(80)
