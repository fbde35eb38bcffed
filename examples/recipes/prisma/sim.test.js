/** Runs the Prisma entry of the simulator's compatibility table. */
import { testGroup } from '../../../test/dev/compatibility/harness.ts'

await testGroup('prisma')
