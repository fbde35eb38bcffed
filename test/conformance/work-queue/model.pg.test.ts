/**
 * Applies random operations to a worker and to the reference model, and compares what starts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { engines } from '../../support/databases.ts'
import { byLevel } from '../../support/level.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { KINDS } from './kinds.ts'
import { type ModelItem, type ModelLimits, QueueModel } from './model.ts'
import { assertCovered, countTurns, range, SECOND, tenant, WorkRig } from './rig.ts'
import { jobDriver } from '../../core/jobs/driver.ts'

const STEPS = byLevel({ push: 60, full: 100 })
const LIMITS: readonly ModelLimits[] = [
  { perInstance: 1 },
  { perInstance: 3 },
  { perInstance: 4, maxPerKey: 1 },
  { perInstance: 20, max: 5, maxPerKey: 2 },
]

/** It takes the place of plain jobs for every third seed. */
const ENCRYPTED_JOBS = jobDriver('ignore', { HOLDFAST_ENCRYPTION_KEYS: 'a'.repeat(64) })

class Comparison {
  readonly model: QueueModel
  /** For each start, the number of items that the model has allowed. */
  readonly choices: number[] = []
  readonly #rig: WorkRig
  readonly #random: ManualWorld['random']
  readonly #priorities: readonly number[]
  readonly #history: string[] = []

  constructor(rig: WorkRig, limits: ModelLimits, seed: number, hasPriorities: boolean) {
    this.#priorities = hasPriorities ? [0, 0, 0, 0, 1, -1] : [0]
    this.model = new QueueModel(limits)
    this.#rig = rig
    this.#random = new ManualWorld({ seed }).random
  }

  async takeRandomStep(): Promise<void> {
    const roll = this.#random.float()
    if (roll < 0.5 || this.model.ready.size < 5) return this.#enqueue()
    if (roll < 0.8) return this.finish()
    if (roll < 0.9) return this.#fail()
    if (roll >= 0.97) return this.#replaceWorker()
    const item = this.#pick(this.model.ready)
    return this.#step(
      `cancel ${item.label}`,
      () => this.model.cancel(item),
      this.#rig.cancel(item.label),
    )
  }

  finish(item = this.#pick(this.model.running), error?: Error): Promise<void> {
    return this.#step(
      `end ${item.label}`,
      () => this.model.running.delete(item),
      this.#rig.end(item.label, error),
    )
  }

  #enqueue(): Promise<void> {
    const [account, key, priority] = [
      this.#pick('aaabcu'),
      this.#pick('xxyz'),
      this.#pick(this.#priorities),
    ]
    const item = { label: `${account}/${priority}/${key}/${this.#history.length}`, key, priority }
    const user = account === 'u' ? { id: account } : tenant(account, this.#pick(['ada', 'bob']))
    return this.#step(
      `enqueue ${item.label}`,
      () => this.model.add({ ...item, account }),
      this.#rig.enqueue([item], user),
    )
  }

  async #fail(): Promise<void> {
    const item = this.#pick(this.model.running)
    await this.finish(item, new Error('broken'))
    await this.#step(
      `retry ${item.label}`,
      () => this.model.add(item),
      this.#rig.time.advance(SECOND),
    )
  }

  async #replaceWorker(): Promise<void> {
    await this.#rig.drain()
    for (const { label } of this.model.running) await this.#rig.end(label)
    await this.#step('replace the worker', () => this.model.running.clear(), this.#rig.addWorker())
  }

  /** Items that start in one step may do so in any order. */
  async #step(name: string, changeModel: () => void, changed: Promise<void>): Promise<void> {
    await changed
    this.model.tick()
    changeModel()
    const started = new Set(this.#rig.takeStarted())
    this.#history.push(`${name}: ${[...started].join(' ')}`)
    const together: ModelItem[] = []
    while (started.size + this.model.candidates().length > 0) {
      const allowed = this.model.candidates(together)
      const item: ModelItem | undefined = allowed.find(({ label }) => started.delete(label))
      if (item === undefined)
        assert.fail(
          `expected one of [${allowed.map(({ label }) => label).join(' ')}] after:\n${this.#history.join('\n')}`,
        )
      together.push(item)
      this.choices.push(allowed.length)
      this.model.start(item)
    }
  }

  #pick<T>(values: Iterable<T>): T {
    const all = [...values]
    return all[Math.floor(this.#random.float() * all.length)] ?? assert.fail('nothing to pick')
  }
}

/** The number of items that the model has allowed for each start, over all seeds. */
const choices: number[] = []

for (const engine of engines)
  for (const kind of byLevel({ push: KINDS.slice(0, 1), full: KINDS }))
    for (const seed of range(byLevel({ push: 4, full: 20 })))
      test(`${kind.name} start as the model says, with seed ${seed} on ${engine.name}`, async () => {
        const concurrency = LIMITS[seed % LIMITS.length] ?? assert.fail()
        await using rig = await WorkRig.open(
          engine,
          kind.hasJobFeatures && seed % 3 === 2 ? ENCRYPTED_JOBS : kind,
          {
            concurrency,
            retry: { maxDelay: '500ms' },
          },
        )
        const comparison = new Comparison(rig, concurrency, seed, kind.hasJobFeatures)
        for (let step = 0; step < STEPS; step += 1) {
          await comparison.takeRandomStep()
          await assertCovered(rig.db, kind.table)
        }
        while (comparison.model.running.size > 0) await comparison.finish()

        assert.equal(await countTurns(rig.db, kind.table), 0)
        choices.push(...comparison.choices)
        assert.ok(
          choices.filter((count) => count === 1).length > 0.6 * choices.length,
          'the model decides most starts',
        )
      })
