/**
 * Token issuers for tests, the simulator and `holdfast dev`.
 */
export { openDevIssuer } from './dev-issuer.ts'
export {
  createTestIssuer,
  type TestIssuer,
  type TestIssuerOptions,
  type TokenClaims,
} from './test-issuer.ts'
