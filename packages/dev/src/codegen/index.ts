/**
 * Generates OpenAPI documents and typed clients from contracts.
 */
export { generateClient } from './client.ts'
export { type CallableOperation, generateOpenApi } from './openapi.ts'
