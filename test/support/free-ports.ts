/**
 * Allocates loopback ports for programs that must be given a port number in advance.
 *
 * Checking that a port is free is not enough: the program binds it only a second later, and it is
 * free again while a test has killed the program. Ports are therefore allocated in blocks. A
 * process reserves a block by listening on its last port until it exits, so the kernel coordinates
 * all processes.
 *
 * Invariant:
 *   ports-are-allocated-once: No port is allocated twice while the process that received it is alive.
 */
import assert from 'node:assert/strict'
import { createServer, type Server } from 'node:net'

/** Below the ephemeral port range, which starts at 32,768 on Linux and at 16,000 in gVisor. */
const PORTS = { first: 11_000, end: 16_000 }
const BLOCK = 10

/** Reserves `count` consecutive free ports, at most nine, and returns the first. */
export async function freePorts(count: number): Promise<number> {
  assert.ok(count < BLOCK, `${count} ports do not fit into a block of ${BLOCK}`)
  for (let first = PORTS.first; first < PORTS.end; first += BLOCK) {
    const claim = await tryListen(first + BLOCK - 1)
    if (claim === undefined) continue
    claim.unref()
    const ports = Array.from({ length: count }, (_, index) => first + index)
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return first
  }
  throw new Error(
    `could not find ${count} consecutive free ports between ${PORTS.first} and ${PORTS.end}`,
  )
}

async function isFree(port: number): Promise<boolean> {
  const probe = await tryListen(port)
  await probe?.[Symbol.asyncDispose]()
  return probe !== undefined
}

/** Listens on the port, or returns `undefined` if it is in use. */
async function tryListen(port: number): Promise<Server | undefined> {
  const server = createServer((socket) => socket.destroy())
  return new Promise((resolve) => {
    server.once('error', () => resolve(undefined))
    server.listen(port, '127.0.0.1', () => resolve(server))
  })
}
