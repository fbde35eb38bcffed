/**
 * `holdfast-dev/tokens` issues tokens that `jwt()` accepts, for tests and for development.
 */
export {
  createTestIssuer,
  openDevIssuer,
  type TestIssuer,
  type TestIssuerOptions,
  type TokenClaims,
} from './tokens/index.ts'
