/**
 * Generates OpenAPI and AsyncAPI documents and typed clients from contracts, and contracts from OpenAPI.
 */
export { asyncApiOf } from './asyncapi.ts'
export { clientOf } from './client.ts'
export { foreignContractOf } from './import-openapi.ts'
export { openApiOf } from './openapi.ts'
