import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { formatHalvings, shortHash } from '../../kernel/faults/fault.ts'
import { appendCodeHash, appendDatabase, parseReproToken, formatReproToken } from './repro-token.ts'

const subsetArbitrary = fc.record({
  faults: fc.uniqueArray(fc.string({ minLength: 1 }), { maxLength: 4 }),
  clients: fc.option(fc.uniqueArray(fc.nat(63), { minLength: 1, maxLength: 9 }), {
    nil: undefined,
  }),
  operations: fc.option(fc.nat(9_999), { nil: undefined }),
  times: fc.nat(9),
  seed: fc.nat(0xffffffff),
  database: fc.constantFrom('pglite', 'postgres'),
})

test('repro-token-round-trips: parsing a token returns what was formatted', async () => {
  await fc.assert(
    fc.property(subsetArbitrary, ({ faults, clients, operations, times, seed, database }) => {
      const halvings = Object.fromEntries(faults.map((name) => [name, times]))
      const subset = { faults, halvings, operations, clients: clients?.toSorted((a, b) => a - b) }

      const repro = parseReproToken(
        appendDatabase(formatReproToken(seed, subset, 'drawn'), database),
      )

      assert.deepEqual(repro, {
        seed,
        onlyFaults: faults.map((name) => formatHalvings(shortHash(name), times)),
        plan: undefined,
        onlyClients: subset.clients,
        operationsMax: operations,
        database,
        code: undefined,
      })
    }),
  )
})

test('a token contains no characters that a shell interprets', () => {
  const subset = {
    faults: ['process-pause:a#1'],
    halvings: { 'process-pause:a#1': 2 },
    clients: [0, 1],
    operations: 3,
  }

  assert.match(formatReproToken(7, subset, 'planned'), /^hf1p\.7\.[0-9a-f]{8}~2\.c0-1\.o3$/)
})

test('repro-token-round-trips: a token can include the hash of the code that failed', () => {
  const subset = { faults: ['process-pause:a#1'], halvings: {}, clients: [0, 1], operations: 3 }
  const token = formatReproToken(7, subset, 'planned')

  assert.deepEqual(parseReproToken(appendCodeHash(token, '1a2b3c4d')), {
    ...parseReproToken(token),
    code: '1a2b3c4d',
  })
  assert.equal(parseReproToken(`${token}.v1a2b`), undefined)
})
