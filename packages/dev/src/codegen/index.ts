/**
 * Generates OpenAPI documents and typed clients from contracts, and contracts from
 * OpenAPI.
 */
export { generateClient } from './client.ts'
export { importOpenApi } from './openapi-import/import-openapi.ts'
export { type CallableOperation, generateOpenApi } from './openapi.ts'
export {
  ANY_TYPE,
  asObject,
  FORM_TYPE,
  JSON_TYPE,
  listOperations,
  normalize,
  resolveRef,
  serverOf,
  type SourceOperation,
  Unsupported,
} from './openapi-import/document.ts'
export { flatten, requiredIn, typesOf } from './openapi-import/merge-schemas.ts'
