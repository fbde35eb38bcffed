/**
 * `npm run test:extended -- realworld FOLDER` runs RealWorld's suite against `examples/conduit`. Hurl sends no receipts, so
 * it pauses between requests for the feed. FOLDER is `specs/api/hurl` in a clone of https://github.com/realworld-apps/realworld.
 */
import { globSync } from 'node:fs'
import { installTool } from '../../../tools/test/install-servers.ts'
import { runTool, startConduit } from './deployments.ts'

const [folder, ...others] = process.argv.slice(2)
const files = folder === undefined ? [] : globSync('*.hurl', { cwd: folder }).toSorted()
if (files.length === 0 || others.length > 0)
  throw new Error('Pass one folder with .hurl files: npm run test:extended -- realworld FOLDER')

const hurl = installTool('hurl')
await using stack = new AsyncDisposableStack()
const variables = [`--variable=host=${await startConduit(stack)}`, '--variable=uid=run1']
await runTool(hurl, ['--test', '--jobs=1', '--delay=100ms', ...variables, ...files], folder)
