/**
 * Tokens for tests that run the market example on real ports.
 */
import { createTestIssuer, type TestIssuer } from 'holdfast-dev/tokens'
import { market } from '../../examples/market/system.ts'

/** Pass its `environment` to the market. */
export const marketIssuer: TestIssuer = createTestIssuer({ system: market })

/** Returns a token of a user who may order, restock and read the ledger. */
export function staffToken(): string {
  return marketIssuer.token({ sub: 'tester', staff: true })
}
