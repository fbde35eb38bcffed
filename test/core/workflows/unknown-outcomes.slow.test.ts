/**
 * A bank pays, but its responses are lost. Nothing may refund, cancel or repeat that payment by itself.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { job, StepFailed, workflow, type WorkflowSteps } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { latency } from '../../../examples/recipes/latency.ts'

type Body = (w: WorkflowSteps) => Promise<unknown>

const ledger: string[] = []
let isDown = true
let body: Body
let childBody: Body
let middleBody: Body

const note = (line: unknown): void => void ledger.push(String(line))
const count = (line: string): number => ledger.filter((each) => each === line).length

function pay(): string {
  note('sent')
  if (isDown) throw new Error('The bank responded with 504.')
  return 'receipt'
}

async function paySlowly(): Promise<void> {
  await latency(20_000)
  note('paid')
}

const debit = (w: WorkflowSteps) =>
  w.transaction('debit', () => {}, { compensate: () => note('refunded') })

const once = { maxAttempts: 1 }
const common = { id: (id: string) => id, retry: ['1m'] } as const
const payJob = job({ name: 'pay', retry: ['1m'], run: pay })
const wireJob = job({ name: 'wire', retry: once, run: paySlowly })
const declinedJob = job({
  name: 'declined',
  retry: once,
  run: ({ fail }) => latency(20_000).then(() => fail('declined')),
})
const child = workflow({ ...common, name: 'child', run: (w) => childBody(w) })
const payout = workflow({ ...common, name: 'payout', run: (w) => body(w) })
const timed = workflow({ ...common, name: 'timed', deadline: '10s', run: (w) => body(w) })
const notifying = workflow({
  ...common,
  name: 'notifying',
  run: (w) => body(w),
  onCompensated: () => note('refunded'),
})

const hold = workflow({
  ...common,
  name: 'hold',
  async run(w) {
    await debit(w)
    await w.sleep('expiry', '1d')
  },
})
const middle = workflow({ ...common, name: 'middle', run: (w) => middleBody(w) })

const operations = ['worker#pay', 'worker#declined', 'worker:child/pay'].concat(
  ['payout', 'timed', 'notifying', 'middle'].map((name) => `worker:${name}/pay`),
)
const app = await startTestSystem(
  {
    workflows: [payout, timed, notifying, child, hold, middle],
    jobs: [payJob, wireJob, declinedJob],
  },
  { allow: { errors: operations.map((operation) => ({ operation, error: /./ })) } },
)
after(() => app.stop())

/** Starts a run, and lets time pass. Returns a function that reads the run. */
async function play(given: Body, duration: '2s' | '30s' | '3m' = '3m', flow = payout) {
  await app.reset()
  ledger.length = 0
  isDown = true
  body = given
  await app.workflows.start(flow, 'p')
  await app.advance(duration)
  return async () => (await app.workflows.get(flow, 'p')) ?? assert.fail('The run is missing.')
}

const PAYMENTS: Record<string, Body> = {
  'a step': (w) => w.step('pay', pay),
  'a child job': (w) => w.child('pay', payJob, undefined),
  'a child workflow': (w) => {
    childBody = (own) => own.step('pay', pay)
    return w.child('pay', child, 'c')
  },
}

for (const [subject, payment] of Object.entries(PAYMENTS)) {
  const debitAndPay: Body = async (w) => {
    await debit(w)
    await payment(w)
  }

  test(`${subject} whose retries end in errors is parked, and a retry completes the run`, async () => {
    const read = await play(debitAndPay)
    assert.match((await read()).error ?? '', /may have taken effect, so nothing was undone/)

    isDown = false
    assert.equal((await app.workflows.retry(payout, 'p')).changed, 1)
    await app.advance('5s')

    assert.deepEqual([(await read()).status, count('refunded')], ['completed', 0])
  })

  test(`a cancellation undoes nothing before ${subject} whose response was lost`, async () => {
    const read = await play(debitAndPay, '30s')

    await app.workflows.cancel(payout, 'p')
    await app.advance('3m')

    assert.deepEqual([(await read()).status, ledger], ['parked', ['sent']])
    assert.equal((await app.jobs.list(payJob, { status: 'canceled' })).items.length, 0)
  })

  test(`a run with nothing to undo fails after ${subject}, and shows the unknown outcome`, async () => {
    const read = await play((w) =>
      payment(w).catch((error: unknown) => {
        assert.ok(error instanceof StepFailed && error.isOutcomeUnknown)
        throw error
      }),
    )

    assert.partialDeepStrictEqual(await read(), {
      status: 'failed',
      failure: { isOutcomeUnknown: true },
    })
  })
}

for (const [subject, status, step] of [
  ['nothing to undo lets the run fail', 'failed', (w: WorkflowSteps) => w.step('check', () => {})],
  ['a compensation parks the run', 'parked', debit],
] as const)
  test(`an earlier child workflow with ${subject}`, async () => {
    childBody = step
    const read = await play(async (w) => {
      await w.child('earlier', child, w.id)
      await w.step('pay', pay)
    })

    assert.deepEqual([(await read()).status, count('refunded')], [status, 0])
  })

test('an abort in the catch block and `onCompensated` wait for the outcome too', async () => {
  const read = await play((w) => w.step('pay', pay).catch(() => w.abort('unpaid')), '3m', notifying)

  assert.deepEqual([(await read()).status, count('refunded')], ['parked', 0])
})

for (const [subject, compensate] of [
  ['whose effect may stand', false],
  ['that has its own compensation', () => note('recalled')],
] as const)
  test(`a step ${subject} holds nothing back`, async () => {
    const read = await play(async (w) => {
      await debit(w)
      await w.step('pay', pay, { compensate })
    })

    assert.deepEqual([(await read()).status, ledger.at(-1)], ['compensated', 'refunded'])
  })

for (const options of [{ pivot: true }, {}] as const)
  for (const [ending, losses, status] of [
    ['fail', 0, 'compensated'],
    ['caught error', 0, 'parked'],
    ['fail', 1, 'parked'],
    ['abort', 1, 'parked'],
    ['final fail', 1, 'compensated'],
    ['final abort', 1, 'compensated'],
  ] as const)
    test(`${ending} after ${losses} lost responses leaves the run ${status}: ${JSON.stringify(options)}`, async () => {
      const final = ending.startsWith('final')
      const read = await play(async (w) => {
        await debit(w)
        await w.step(
          'pay',
          ({ fail, attempt }) => {
            if (attempt <= losses) return pay()
            if (ending.endsWith('abort')) w.abort('declined', { final })
            return fail(ending === 'caught error' ? new Error('reset') : 'declined', { final })
          },
          options,
        )
      })

      assert.equal((await read()).status, status)
    })

test('a step is not repeated after its key may have expired, until an operator allows that', async () => {
  const read = await play((w) => w.step('pay', pay, { retry: ['25h'] }))
  isDown = false

  await app.advance('26h')

  assert.deepEqual([(await read()).status, ledger], ['parked', ['sent']])
  assert.equal((await app.workflows.retry(payout, 'p')).skipped, 1)
  await app.workflows.retry(payout, 'p', { allow: ['duplicate'] })
  await app.advance('5s')
  assert.equal((await read()).status, 'completed')
})

test('a deadline parks a step that is being retried, and begins again with its repair', async () => {
  const read = await play(
    async (w) => {
      await debit(w)
      await w.step('pay', pay)
      await w.step('confirm', () => {})
    },
    '30s',
    timed,
  )
  assert.equal((await read()).status, 'parked')

  isDown = false
  await app.workflows.retry(timed, 'p')
  await app.advance('5s')

  assert.deepEqual([(await read()).status, count('refunded')], ['completed', 0])
})

test('an unknown outcome in an earlier cycle of a child holds its parent', async () => {
  childBody = async (w) => {
    if (await w.step('isRepeated', () => count('sent') > 0)) w.abort('unpaid')
    await w.step('pay', pay).catch(() => {})
    return w.again('c' as never)
  }
  const read = await play(async (w) => {
    await debit(w)
    await w.child('pay', child, 'c')
  })

  assert.deepEqual([(await read()).status, count('refunded')], ['parked', 0])
})

test('a timer of the parent goes on soon after the payment of a child has ended', async () => {
  childBody = async (w) => {
    await w.step('wire', paySlowly, { retry: once })
    await w.sleep('settlement', '30d')
  }
  await play((w) =>
    Promise.all([
      w.child('wire', child, 'c'),
      w.sleep('patience', '5s').then(() => w.step('remind', () => note('reminded'))),
    ]),
  )

  assert.deepEqual(ledger, ['paid', 'reminded'])
})

const SINGLE_ATTEMPTS: Record<string, Body> = {
  'a step': (w) => w.step('wire', paySlowly, { retry: once }),
  'a child job': (w) => w.child('wire', wireJob, undefined),
  'a child workflow': (w) => {
    childBody = (own) => own.step('wire', paySlowly, { retry: once })
    return w.child('wire', child, 'c')
  },
}

for (const [subject, payment] of Object.entries(SINGLE_ATTEMPTS)) {
  test(`a sleep does not overtake the only attempt of ${subject}`, async () => {
    await play(async (w) => {
      const isPaid = await Promise.race([payment(w).then(() => true), w.sleep('limit', '5s')])
      if (!isPaid) await w.step('refund', () => note('refunded'))
    }, '30s')

    assert.deepEqual(ledger, ['paid'])
  })

  test(`a deadline that passes during the only attempt of ${subject} undoes nothing`, async () => {
    const read = await play(
      async (w) => {
        await debit(w)
        await payment(w)
        await w.step('confirm', () => {})
      },
      '30s',
      timed,
    )

    assert.deepEqual([(await read()).status, ledger], ['completed', ['paid']])
  })
}

test('a deadline applies once the only attempt of a child job has failed', async () => {
  const read = await play(
    async (w) => {
      await debit(w)
      await w
        .child('pay', declinedJob, undefined)
        .catch(() => w.step('fallback', () => note('fallback')))
    },
    '30s',
    timed,
  )

  assert.deepEqual([(await read()).failure?.reason, ledger], ['timeout', ['refunded']])
})

test('a fan-out that fails while another child is at work has an unknown outcome', async () => {
  childBody = (own) => (own.id === 'slow' ? own.step('wire', paySlowly) : own.abort('declined'))

  await play((w) =>
    w
      .fanOut('pay', child, { items: ['slow', 'declined'] })
      .catch((error: unknown) => w.step('report', () => note(Object(error).isOutcomeUnknown))),
  )

  assert.equal(count('true'), 1)
})

test('a sleep waits for the only attempt of a child whose fan-out has failed', async () => {
  childBody = (own) =>
    own.id === 'slow' ? own.step('pay', pay, { retry: once }) : own.abort('declined')

  await play(async (w) => {
    const payments = w.fanOut('pay', child, { items: ['slow', 'declined'] }).catch(() => {})
    await w.sleep('limit', '5s')
    note('overtaken')
    await payments
  }, '30s')

  assert.deepEqual(ledger, ['sent'])
})

test('a sleep waits for the only attempt of a job that a canceled child is stopping', async () => {
  childBody = (own) => own.child('wire', wireJob, undefined)
  await play(
    (w) =>
      Promise.race([w.child('pay', child, 'c'), w.sleep('limit', '5s').then(() => note('late'))]),
    '2s',
  )

  await app.workflows.cancel(child, 'c')
  await app.advance('3m')

  assert.equal(ledger[0], 'paid')
})

test('a single attempt that has lost a race before it began does not begin', async () => {
  await play(async (w) => {
    const review = w.sleep('review', '10s')
    const payment = review.then(() => w.step('wire', paySlowly, { retry: once }))
    await Promise.race([payment, w.sleep('limit', '5s')])
    await w.sleep('fallback', '1m')
  })

  assert.deepEqual(ledger, [])
})

const startHold: Body = (w) => w.child('hold', hold, 'h')

/** Starts `second` once `first` has had time for its effect, and awaits both. */
const sideBySide =
  (first: Body, second: Body): Body =>
  (w) =>
    Promise.all([first(w), w.sleep('pause', '1s').then(() => second(w))])

function inMiddle(inner: Body): Body {
  return (w) => {
    middleBody = inner
    return w.child('middle', middle, 'm')
  }
}

const payInChild: Body = (w) => {
  childBody = (own) => own.step('pay', pay)
  return w.child('pay', child, 'c')
}

const TREES: Record<string, Body> = {
  'a later sibling': sideBySide(startHold, payInChild),
  'an earlier sibling': sideBySide(payInChild, startHold),
  'a step of its parent': sideBySide(startHold, (w) => w.step('pay', pay)),
  'a job of its parent': sideBySide((w) => w.child('pay', payJob, undefined), startHold),
  'a sibling of its parent': sideBySide(payInChild, inMiddle(startHold)),
  'a child of its sibling': sideBySide(startHold, inMiddle(payInChild)),
}

const statusOfHold = async () => (await app.workflows.get(hold, 'h'))?.status

for (const [subject, tree] of Object.entries(TREES))
  test(`a canceled child undoes nothing while the outcome of ${subject} is unknown`, async () => {
    const read = await play(tree, '30s')

    await app.workflows.cancel(payout, 'p')
    await app.advance('3m')

    assert.deepEqual([(await read()).status, ledger], ['parked', ['sent']])
    assert.equal(await statusOfHold(), 'compensating')
  })

test('a deadline undoes nothing in a child while the outcome of its sibling is unknown', async () => {
  const read = await play(sideBySide(startHold, payInChild), '3m', timed)

  assert.deepEqual([(await read()).status, ledger], ['parked', ['sent']])
})

test('the children of a canceled child wait for each other', async () => {
  await play(inMiddle(sideBySide(payInChild, startHold)), '30s')

  await app.workflows.cancel(payout, 'p')
  await app.advance('3m')

  assert.deepEqual([(await app.workflows.get(middle, 'm'))?.status, ledger], ['parked', ['sent']])
})

test('a child waits for a sibling that is parked, and has steps of its own to undo', async () => {
  childBody = (own) => debit(own).then(() => own.step('pay', pay))
  await play(
    sideBySide((w) => w.child('pay', child, 'c'), startHold),
    '30s',
    timed,
  )

  assert.deepEqual([(await app.workflows.get(child, 'c'))?.status, ledger], ['parked', ['sent']])
})

test('a sibling that has debited after its unknown payment holds a child back too', async () => {
  childBody = async (own) => {
    await own.step('pay', pay, { retry: ['1s'] }).catch(() => {})
    await debit(own)
    await own.sleep('expiry', '1d')
  }
  const read = await play(
    sideBySide(startHold, (w) => w.child('pay', child, 'c')),
    '30s',
    timed,
  )

  assert.deepEqual([(await read()).status, count('refunded')], ['parked', 0])
})

test('a sibling that has completed with an unknown payment holds a child back too', async () => {
  childBody = (own) => own.step('pay', pay, { retry: ['1s'] }).catch(() => {})
  const read = await play(
    sideBySide(startHold, (w) => w.child('pay', child, 'c')),
    '30s',
    timed,
  )

  assert.deepEqual([(await read()).status, count('refunded')], ['parked', 0])
})

test('the completed items of a fan-out are not undone while the outcome of a sibling is unknown', async () => {
  middleBody = (own) => (own.id === 'fast' ? debit(own) : own.sleep('expiry', '1d'))
  const read = await play(
    sideBySide(payInChild, (w) => w.fanOut('items', middle, { items: ['fast', 'slow'] })),
    '30s',
    timed,
  )

  assert.deepEqual([(await read()).status, ledger], ['parked', ['sent']])
})

test('a child is undone as soon as the attempt of its sibling has a result', async () => {
  childBody = (own) => own.step('wire', paySlowly)
  const read = await play(
    sideBySide((w) => w.child('wire', child, 'c'), startHold),
    '2s',
  )

  await app.workflows.cancel(payout, 'p')
  await app.advance('25s')

  assert.deepEqual([(await read()).status, ledger], ['compensated', ['paid', 'refunded']])
})

test('children without unknown outcomes are all undone at once', async () => {
  const read = await play(
    sideBySide(
      startHold,
      inMiddle((w) => w.child('hold', hold, 'g')),
    ),
    '30s',
  )

  await app.workflows.cancel(payout, 'p')
  await app.advance('5s')

  assert.deepEqual([(await read()).status, count('refunded')], ['compensated', 2])
})
