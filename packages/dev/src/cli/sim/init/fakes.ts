/**
 * The fakes that `holdfast sim init` writes for clients whose servers are not simulated. They are
 * CommonJS, which every program can load, and only have the usual methods.
 */

const notice = (name: string): string =>
  `// Replaces ${name} in simulations. Edit it as needed.\n// It keeps its data in the memory of one process and has no faults, so its behavior is not checked.\n`

const BULLMQ = `const { EventEmitter } = require('node:events')

const processors = new Map()
let lastId = 0

class Client extends EventEmitter {
  constructor(name) {
    super()
    this.name = name
  }
  async waitUntilReady() {}
  async close() {}
  async disconnect() {}
}

class Queue extends Client {
  // A job runs once, and only if this process has a worker. Repeating jobs never run.
  async add(name, data, opts = {}) {
    const job = { id: opts.jobId ?? String(++lastId), name, data, opts, attemptsMade: 0 }
    const run = async () => processors.get(this.name)?.({ ...job, updateProgress() {}, log() {} })
    if (!opts.repeat) setTimeout(() => run().catch(console.error), opts.delay ?? 0)
    return job
  }
  async addBulk(jobs) {
    return Promise.all(jobs.map(({ name, data, opts }) => this.add(name, data, opts)))
  }
  async upsertJobScheduler() {}
  async getJob() {}
}

class Worker extends Client {
  constructor(name, processor) {
    super(name)
    processors.set(name, processor)
  }
  async run() {}
}

exports.Queue = Queue
exports.Worker = Worker
exports.QueueEvents = class extends Client {}
exports.FlowProducer = class extends Client {}
exports.Job = class {}
exports.UnrecoverableError = class extends Error {}
`

const REDIS_CLASS = `const { EventEmitter } = require('node:events')

const values = new Map()

class Redis extends EventEmitter {
  status = 'ready'
  isOpen = true
  async get(key) {
    const { value = null, expiresAt = Infinity } = values.get(key) ?? {}
    return Date.now() < expiresAt ? value : null
  }
  async set(key, value, ...rest) {
    const words = rest.flatMap((each) => (typeof each === 'object' ? Object.entries(each).flat() : each))
    const options = words.map((each) => String(each).toUpperCase())
    const after = (word) => (options.includes(word) ? Number(options[options.indexOf(word) + 1]) : Infinity)
    if (options.includes('NX') && values.get(key)?.expiresAt > Date.now()) return null
    const expiresAt = Date.now() + Math.min(after('EX') * 1000, after('PX'))
    values.set(key, { value: String(value), expiresAt })
    return 'OK'
  }
  setex = (key, seconds, value) => this.set(key, value, 'EX', seconds)
  setEx = this.setex
  del = async (...keys) => keys.flat().filter((key) => values.delete(key)).length
  exists = async (key) => Number((await this.get(key)) !== null)
  async incr(key) {
    const old = values.get(key)?.expiresAt > Date.now() ? values.get(key) : { value: 0, expiresAt: Infinity }
    values.set(key, { ...old, value: String(Number(old.value) + 1) })
    return Number(old.value) + 1
  }
  async expire(key, seconds) {
    if (values.has(key)) values.get(key).expiresAt = Date.now() + seconds * 1000
  }
  ping = async () => 'PONG'
  connect = async () => this
  quit = async () => 'OK'
  disconnect() {}
  duplicate = () => new Redis()
}

`

const NODEMAILER = `exports.createTransport = () => ({
  sendMail: async ({ to }) => ({ messageId: 'fake', accepted: [to].flat(), rejected: [] }),
  verify: async () => true,
  use() {},
  close() {},
})
`

const SOURCES = {
  bullmq: BULLMQ,
  ioredis: `${REDIS_CLASS}module.exports = Redis\nmodule.exports.Redis = Redis\nmodule.exports.default = Redis\n`,
  redis: `${REDIS_CLASS}exports.createClient = () => new Redis()\n`,
  nodemailer: NODEMAILER,
}

/** A file that replaces a package. */
export interface Fake {
  readonly name: string
  /** Relative to the project. */
  readonly file: string
  readonly text: string
}

/** Returns a fake for each of these packages that has one. */
export function listFakes(packages: readonly string[]): readonly Fake[] {
  return Object.entries(SOURCES)
    .filter(([name]) => packages.includes(name))
    .map(([name, text]) => ({ name, file: `sim-fakes/${name}.cjs`, text: notice(name) + text }))
}
