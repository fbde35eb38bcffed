/**
 * `npm run bench:slowed`: would `bench:check` report a call path that has become 30 % slower?
 *
 * Method: the sources are copied, and the copy is measured, checked as it is, and checked with a loop in its
 * call path that burns 30 % of what a call costs. The first check must report nothing, the second the loop. Both
 * are the check of `bench:check`. Nothing in the sources themselves can be made slow.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { Bench } from './bench.ts'
import { PLACE, slower } from './burn.ts'
import { check } from './compare.ts'
import type { Report } from './report.ts'
import { runOf } from './run.ts'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const SLOWER_BY = 0.3
const CALLERS = 32
/** For each of the three to five measurements. */
const MS_MAX = 60_000

/** Enough to fall behind, and no more: they are measured three to five times. */
const SUBJECTS: ReadonlySet<string> = new Set([
  'framed socket, by hand',
  'moleculer (TCP)',
  'moleculer (TCP, policies)',
  'nestjs (TCP)',
  'holdfast',
])

const copy = copied()
try {
  const before = await measured()
  const wrong = await check(before, measured)
  const ours = before.rows.find(({ name }) => name === 'holdfast')?.value ?? Number.NaN
  const file = join(copy, PLACE)
  writeFileSync(file, slower(readFileSync(file, 'utf8'), ours * SLOWER_BY))
  const found = await check(before, measured)
  console.log(`a call costs ${ours} µs of CPU; ${SLOWER_BY * 100} % of them were put into its path`)
  for (const line of found) console.log(`with them     ${line}`)
  for (const line of wrong) console.log(`without them  ${line}`)
  const isTold = found.length > 0 && wrong.length === 0
  console.log(isTold ? 'reported, and only then' : 'NOT told apart')
  process.exitCode = isTold ? 0 : 1
} finally {
  rmSync(copy, { recursive: true, force: true })
}

function copied(): string {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-slowed-'))
  for (const each of ['src', 'bench', 'examples', 'package.json']) {
    cpSync(join(ROOT, each), join(folder, each), { recursive: true, filter: isOurs })
  }
  for (const each of ['node_modules', 'bench/peers/node_modules']) {
    symlinkSync(join(ROOT, each), join(folder, each))
  }
  return folder
}

/** The packages are shared and not copied. */
function isOurs(path: string): boolean {
  return basename(path) !== 'node_modules'
}

/** The headline of `call`, measured in processes that run the copy. */
async function measured(): Promise<Report> {
  const { href } = pathToFileURL(join(copy, 'bench/call/bench.ts'))
  // The copy of a module of this folder.
  const { call } = (await import(href)) as { readonly call: (loads: [number]) => Bench }
  const whole = call([CALLERS])
  const bench: Bench = {
    ...whole,
    msMax: MS_MAX,
    measures: [whole.measures[0]],
    subjects: whole.subjects.filter(({ name }) => SUBJECTS.has(name)),
  }
  return runOf(bench)
}
