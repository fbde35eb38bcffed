/**
 * The peers of the `overload` benchmark: a service with limited concurrency whose requests take 10 ms, and clients
 * with a 200 ms timeout. Each uses the overload protection that its libraries offer.
 */
const DEADLINE_MS = 200
const WORK_MS = 10

async function work() {
  await new Promise((resolve) => setTimeout(resolve, WORK_MS))
  return { ok: true }
}

/** Returns a CPU-bound handler if `compute` is given, and the I/O-bound handler otherwise. */
function selectHandler(compute, ioBound) {
  if (compute === undefined) return ioBound
  return async () => {
    compute()
    return { ok: true }
  }
}

/** Returns an I/O-bound handler that queues for a slot, as it would for a pooled connection. */
function pooledHandler(concurrency, resources) {
  const queue = []
  resources.defer(() => void queue.splice(0))
  let active = 0
  const release = () => {
    const next = queue.shift()
    if (next === undefined) active -= 1
    else next()
  }
  return async () => {
    if (active >= concurrency) await new Promise((resolve) => queue.push(resolve))
    else active += 1
    const response = await work()
    release()
    return response
  }
}

/** Each function starts a server, registers it with `resources` and returns its port. */
export const servers = {
  'fastify + cockatiel': fastifyServer,

  async 'fastify + under-pressure'(service) {
    const { default: underPressure } = await import('@fastify/under-pressure')
    const limits = { maxEventLoopDelay: 100, maxEventLoopUtilization: 0.98, retryAfter: 1 }
    return fastifyServer(service, async (app) => {
      await app.register(underPressure, limits)
    })
  },

  async 'express + opossum'({ concurrency, compute, resources }) {
    const [{ default: express }, { createServer }] = await Promise.all([
      import('express'),
      import('node:http'),
    ])
    const app = express()
    const handler = selectHandler(compute, pooledHandler(concurrency, resources))
    app.get('/work', async (_request, response) => response.json(await handler()))
    const server = createServer(app)
    await new Promise((resolve) => server.listen(0, '127.0.0.1', 4_096, resolve))
    resources.defer(() => server.close().closeAllConnections())
    return server.address().port
  },

  async moleculer({ port, concurrency, compute, resources }) {
    const bulkhead = { enabled: true, concurrency: concurrency, maxQueueSize: 100 }
    const broker = await moleculer('server', { port, urls: [] }, { bulkhead })
    broker.createService({ name: 'slow', actions: { work: selectHandler(compute, work) } })
    await broker.start()
    resources.defer(() => broker.stop())
    return port
  },
}

/** Each function returns a function that makes one call, including its retries. */
export const clients = {
  'fastify + under-pressure': plainClient,

  async 'express + opossum'(port, countAttempts, resources) {
    const { default: CircuitBreaker } = await import('opossum')
    const attempt = countAttempts(await createAttempt(port, resources))
    const breaker = new CircuitBreaker(() => attempt(AbortSignal.timeout(DEADLINE_MS)), {
      timeout: DEADLINE_MS,
      errorThresholdPercentage: 50,
      volumeThreshold: 20,
      resetTimeout: 1_000,
      rollingCountTimeout: 2_000,
    })
    resources.defer(() => breaker.shutdown())
    return withRetries(() => breaker.fire())
  },

  async 'fastify + cockatiel'(port, countAttempts, resources) {
    const c = await import('cockatiel')
    const attempt = countAttempts(await createAttempt(port, resources))
    const policy = c.wrap(
      c.retry(c.handleAll, { maxAttempts: 2, backoff: new c.ExponentialBackoff() }),
      c.circuitBreaker(c.handleAll, {
        halfOpenAfter: 1_000,
        breaker: new c.SamplingBreaker({ threshold: 0.5, duration: 2_000 }),
      }),
      c.bulkhead(64, 64),
      c.timeout(DEADLINE_MS, c.TimeoutStrategy.Aggressive),
    )
    return () => policy.execute(({ signal }) => attempt(signal))
  },

  async moleculer(port, countAttempts, resources) {
    const urls = [`127.0.0.1:${port}/server`]
    const broker = await moleculer(
      'client',
      { port: null, urls },
      {
        requestTimeout: DEADLINE_MS,
        retryPolicy: { enabled: true, retries: 2, delay: 50 },
        circuitBreaker: { enabled: true, threshold: 0.5, windowTime: 2, halfOpenTime: 1_000 },
      },
    )
    await broker.start()
    resources.defer(() => broker.stop())
    await broker.waitForServices('slow', 20_000, 20)
    return countAttempts(() => broker.call('slow.work'))
  },
}

/** Makes up to three attempts, without backoff. */
function withRetries(attempt) {
  return async () => {
    for (let attempts = 1; ; attempts += 1) {
      try {
        return await attempt()
      } catch (error) {
        if (attempts === 3) throw error
      }
    }
  }
}

async function plainClient(port, countAttempts, resources) {
  const attempt = countAttempts(await createAttempt(port, resources))
  return withRetries(() => attempt(AbortSignal.timeout(DEADLINE_MS)))
}

async function fastifyServer({ concurrency, compute, resources }, protect = async () => {}) {
  const { fastify } = await import('fastify')
  const app = fastify({ forceCloseConnections: true })
  resources.defer(() => app.close())
  await protect(app)
  app.get('/work', selectHandler(compute, pooledHandler(concurrency, resources)))
  await app.listen({ port: 0, host: '127.0.0.1', backlog: 4_096 })
  return app.server.address().port
}

async function createAttempt(port, resources) {
  const { Agent } = await import('undici')
  const agent = new Agent({ pipelining: 1 })
  resources.defer(() => agent.destroy())
  const origin = `http://127.0.0.1:${port}`
  return async (signal) => {
    const response = await agent.request({ origin, path: '/work', method: 'GET', signal })
    await response.body.dump()
    if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}`)
  }
}

async function moleculer(nodeID, { port, urls }, settings) {
  const { default: library } = await import('moleculer')
  const options = { udpDiscovery: false, gossipPeriod: 0.5, port, urls }
  const transporter = { type: 'TCP', options }
  return new library.ServiceBroker({
    nodeID,
    namespace: 'bench',
    logger: false,
    transporter,
    ...settings,
  })
}
