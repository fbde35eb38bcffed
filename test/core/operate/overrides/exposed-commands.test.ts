/**
 * The map and an override name the commands without an idempotency key that retried work may repeat.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, job, workflow, schedule, subscribe } from 'holdfast'
import {
  command,
  contract,
  edge,
  external,
  query,
  type Service,
  service,
  sql,
  system,
} from 'holdfast/services'
import { foreignService } from 'holdfast/auth'
import { leader } from 'holdfast/leaders'
import { findExposedCommands } from 'holdfast/internal'
import { buildMap, type MapOptions } from 'holdfast-dev/map'
import { z } from 'zod'
import { listTargets } from '../../../../src/console/routes/overrides.ts'
import { applicationOf } from '../../../../src/services/context/service-work.ts'

const input = z.object({})
const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
const keyed = command({ input, idempotencyKey: 'from-caller' })
const run = (): undefined => undefined
const prepared = { prepare: async () => {}, run }

const sms = contract('sms', {
  send: command({ input, http: { route: 'POST /send' } }),
})
const crm = contract('crm', {
  save: keyed,
  saved: event({ payload: input }),
  lost: event({ payload: input }),
})
const billing = contract('billing', {
  keyed,
  local: keyed,
  plain: command({ input }),
  read: query({ input, output: z.boolean() }),
})
const front = contract('front', {})
const toSms = edge(sms, { deadline: '1s', only: 'all' })
const toCrm = edge(crm, { deadline: '1s', only: 'all' })
const toBilling = edge(billing, { deadline: '3s', only: ['plain'] })

const crmService = service(crm, database, { handlers: { save: run } })
const handlers = { keyed: run, local: run, plain: prepared, read: () => true }
const uses = [toSms, toCrm]

function createOffice(...services: Service[]) {
  return system('office', { services: [crmService, ...services], external: [external(sms)] })
}

test('every kind of retried work exposes a command of an external service, unless it cannot call it', () => {
  const office = createOffice(
    service(billing, database, {
      uses,
      handlers: { ...handlers, keyed: prepared, read: { ...prepared, run: () => true } },
      subscriptions: [subscribe(crm.saved, prepared), subscribe(crm.lost, run)],
      jobs: [job(billing, database, { name: 'print', input, run })],
      workflows: [
        workflow(billing, database, {
          name: 'ship',
          input,
          id: () => 'one',
          run: (w) => w.step('pack', run),
        }),
      ],
      schedules: [
        schedule({ name: 'remind', cron: '0 * * * *', run: prepared }),
        schedule({ name: 'prune', cron: '0 * * * *', run }),
      ],
      leaders: [
        leader('text', { every: '1s', uses: [toSms.send] }, prepared),
        leader('copy', { every: '1s', uses: [toCrm.save] }, prepared),
      ],
    }),
  )
  const callers = [
    'billing.keyed',
    'billing.read',
    'billing<crm.saved',
    'billing#print',
    'billing:ship',
    'billing@remind',
    'billing.leader:text',
  ]
  assert.deepEqual(findExposedCommands(office), [{ edge: 'billing>sms.send', callers }])
})

test('the subscription of a service in another language is retried work', () => {
  const mailer = foreignService(front, { language: 'Go', uses: [toSms], subscribesTo: [crm.saved] })
  const office = system('office', { services: [crmService], external: [external(sms), mailer] })
  assert.deepEqual(findExposedCommands(office), [
    { edge: 'front>sms.send', callers: ['front<crm.saved'] },
  ])
})

const billingService = service(billing, database, { uses, handlers })
const chain = createOffice(
  billingService,
  service(front, database, {
    uses: [toBilling],
    handlers: {},
    subscriptions: [subscribe(crm.saved, prepared)],
  }),
)

function lint(office: typeof chain, options?: MapOptions): string[] {
  const { findings } = buildMap(office, options)
  return findings
    .filter(({ code }) => code === 'retried-work-without-key')
    .map(({ location }) => location)
}

test('the lint reports the calls of a command without a key only if retried work may call that command', () => {
  assert.deepEqual(lint(chain), ['billing>sms.send', 'front>billing.plain'])
  assert.deepEqual(lint(createOffice(billingService)), [])
  assert.deepEqual(lint(chain, { causes: { 'front<crm.saved': { calls: {} } } }), [])
})

test('an override warns about the commands above and below the calls that it can reject', () => {
  const warnings = new Map(
    listTargets(applicationOf(chain)).map(({ name, warning }) => [name, warning]),
  )
  for (const target of ['billing>crm', 'billing>crm.save', 'crm', 'crm.save', 'front>billing'])
    assert.match(warnings.get(target) ?? '', /billing>sms\.send, front>billing\.plain/, target)
  for (const target of ['front<crm.saved', 'billing.read', 'front'])
    assert.equal(warnings.get(target), null, target)
})

test("a workflow's call step exposes the commands of its callee", () => {
  const toKeyed = edge(billing, { deadline: '3s', only: ['keyed'] })
  const ship = workflow(front, database, {
    name: 'ship',
    input,
    id: () => 'one',
    run: (w) => w.call('notify', toKeyed.keyed, {}, { pivot: true }),
  })
  const office = createOffice(
    service(billing, database, { uses, handlers: { ...handlers, keyed: prepared } }),
    service(front, database, { uses: [toKeyed], handlers: {}, workflows: [ship] }),
  )
  assert.deepEqual(findExposedCommands(office, { failing: 'front>billing' }), [
    { edge: 'billing>sms.send', callers: ['billing.keyed'] },
  ])
})
