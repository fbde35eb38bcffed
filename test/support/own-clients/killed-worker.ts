/**
 * A worker for a test to kill. Its arguments are the module with `CLIENTS`, their URL, and where each transaction
 * stops: `before` its commit, which it reports with a line, or `after` it.
 */
import { startWorker } from 'holdfast'
import { markCommit } from './commit-proxy.ts'
import { declareWork } from './work.ts'

const [module = '', url = '', stop] = process.argv.slice(2)
const { lists } = await declareWork((await import(module)).CLIENTS, url, {
  round: 'killed',
  async afterWrite({ name, own }, tx) {
    if (stop === 'after') return own.run(tx, markCommit('hold'))
    console.log(`written ${name}`)
    return new Promise(() => {})
  },
})
await startWorker({ ...lists, lease: '5m', concurrency: 200 })
