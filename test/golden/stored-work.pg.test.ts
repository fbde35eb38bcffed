/**
 * Keeps the stored formats compatible. Each file in `stored-work` has the rows that one minor version
 * of Holdfast wrote for `test/support/in-flight`: those of `orders` with the work half done, and those
 * of `ledger` after it. Never edit one. `RECORD_VERSION=X.Y` records the file of a new version.
 */
import assert from 'node:assert/strict'
import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { escapeLiteral } from 'pg'
import { finishWork, freshUrls, leaveWork, start } from '../support/in-flight/rig.ts'
import { queryOnce } from '../support/postgres-cluster.ts'

type Tables = Record<string, readonly object[]>

interface Recording {
  readonly orders: Tables
  readonly ledger: Tables
}

const FOLDER = 'test/golden/stored-work'
const ORDERS = ['effect', 'hf.inbox', 'hf.outbox', 'hf.job']

async function readTables(url: string, names: readonly string[]): Promise<Tables> {
  // A transaction ID means nothing on another server.
  const columns = names.map(
    (name) => `array(select to_jsonb(t) - 'xid' from ${name} as t) as "${name}"`,
  )
  const [tables] = await queryOnce<Tables>(url, `select ${columns.join()}`)
  return tables ?? assert.fail()
}

async function writeTables(url: string, tables: Tables): Promise<void> {
  for (const [name, rows] of Object.entries(tables)) {
    if (rows[0] === undefined) continue
    const columns = Object.keys(rows[0]).join()
    const source = `jsonb_populate_recordset(null::${name}, ${escapeLiteral(JSON.stringify(rows))})`
    await queryOnce(
      url,
      `delete from ${name}; insert into ${name} (${columns}) select ${columns} from ${source}`,
    )
  }
}

async function record(): Promise<Recording> {
  const urls = await freshUrls()
  await leaveWork(urls)
  const orders = await readTables(urls.orders, ORDERS)
  await finishWork(urls)
  return { orders, ledger: await readTables(urls.ledger, ['effect', 'hf.inbox']) }
}

/** Moves the recording to a minute ago, so that nothing in it has expired. */
function load(file: string): Recording {
  const text = readFileSync(file, 'utf8')
  const shiftMs = Date.now() - 60_000 - Date.parse(JSON.parse(text).recordedAt)
  return JSON.parse(text, (key, value: unknown) => {
    // The keys of a run's calls depend on its start, so it gets a later timeout instead.
    if (key === 'enqueued_at') return value
    if (key === 'timeoutMs') return Number(value) + Math.max(0, shiftMs)
    if (key === 'hlc')
      return (BigInt(`0x${String(value)}`) + (BigInt(shiftMs) << 16n))
        .toString(16)
        .padStart(16, '0')
    if (typeof value === 'number' && key.endsWith('Ms') && value > 1e12) return value + shiftMs
    const isTime = typeof value === 'string' && /^\d{4}-\d\d-\d\dT/.test(value)
    return isTime ? new Date(Date.parse(value) + shiftMs).toISOString() : value
  })
}

/** The path and the type of each value that is not null. */
function fieldsOf(value: unknown, path = ''): readonly string[] {
  if (typeof value !== 'object') return [`${path}: ${typeof value}`]
  return Object.entries(value ?? {}).flatMap(([key, each]) =>
    fieldsOf(each, Array.isArray(value) ? path : `${path}/${key}`),
  )
}

const version = process.env['RECORD_VERSION']
if (version !== undefined) {
  const recording = { recordedAt: new Date(), ...(await record()) }
  // The stacks of failed attempts name the folder of this checkout.
  const text = JSON.stringify(recording, null, 2).replaceAll(process.cwd(), '/app')
  writeFileSync(`${FOLDER}/${version}.json`, `${text}\n`)
}

const files = globSync(`${FOLDER}/*.json`).toSorted(
  new Intl.Collator('en', { numeric: true }).compare,
)

for (const file of files) {
  for (const hasArrived of [false, true]) {
    test(`${file}: the work finishes once if it has ${hasArrived ? 'already' : 'not'} reached the receiver`, async () => {
      const { orders, ledger } = load(file)
      const urls = await freshUrls()
      await (await start(urls)).drain()
      await writeTables(urls.orders, orders)
      if (hasArrived) await writeTables(urls.ledger, ledger)

      await finishWork(urls)
    })
  }
}

test('this version still writes every field that the last recorded one wrote', async () => {
  const { orders, ledger } = load(files.at(-1) ?? assert.fail())

  const written = new Set(fieldsOf(await record()))

  assert.deepEqual(
    fieldsOf({ orders, ledger }).filter((field) => !written.has(field)),
    [],
  )
})
