/**
 * Ports of loopback for programs that must be told theirs.
 *
 * Intuition: a port that is free now is taken only when its program has started, a second later, and is free again
 * while a test has killed it. So looking is not enough. Ports are given in blocks, and whoever got a block listens on
 * its last port until his process ends: the kernel keeps the book, for all processes at once.
 *
 * Invariant P1: no port is given twice while the process lives that got it.
 */
import assert from 'node:assert/strict'
import { createServer, type Server } from 'node:net'

/** Below those that a system gives to connections: from 32,768 on Linux, from 16,000 in gVisor. */
const PORTS = { first: 11_000, end: 16_000 }
const BLOCK = 10

/** The first of `count` ports in a row, at most nine, that nobody listens on and nobody else is given. */
export async function freePorts(count: number): Promise<number> {
  assert.ok(count < BLOCK, `${count} ports do not fit into a block of ${BLOCK}`)
  for (let first = PORTS.first; first < PORTS.end; first += BLOCK) {
    const claim = await listening(first + BLOCK - 1)
    if (claim === undefined) continue
    claim.unref()
    const ports = Array.from({ length: count }, (_, index) => first + index)
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return first
  }
  throw new Error(`no ${count} free ports in a row from ${PORTS.first} to ${PORTS.end}`)
}

async function isFree(port: number): Promise<boolean> {
  const probe = await listening(port)
  await probe?.[Symbol.asyncDispose]()
  return probe !== undefined
}

/** `undefined` where the port is taken. */
async function listening(port: number): Promise<Server | undefined> {
  const server = createServer((socket) => socket.destroy())
  return new Promise((resolve) => {
    server.once('error', () => resolve(undefined))
    server.listen(port, '127.0.0.1', () => resolve(server))
  })
}
