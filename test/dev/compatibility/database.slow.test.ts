/** Runs the database clients and job queues of the compatibility table. */
import { testGroup } from './harness.ts'

await testGroup('database')
