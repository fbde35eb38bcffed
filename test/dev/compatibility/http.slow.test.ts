/**
 * Tests the HTTP servers and clients of the compatibility table.
 */
import { testGroup } from './harness.ts'

await testGroup('http')
