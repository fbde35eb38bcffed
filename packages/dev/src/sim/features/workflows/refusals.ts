/**
 * Builds the responses with which a callee would return its declared business errors.
 *
 * Invariants:
 *   forced-refusals-match-their-schema: The data of each response has passed the error's own schema. An error for which
 *     no valid data can be generated is never forced.
 */
import {
  createReply,
  REFUSED_STATUS,
  type Schema,
  serializeRefusal,
  validate,
  type EdgeOperation,
  edgeOperations,
  type System,
  type WireResponse,
} from 'holdfast/internal'

/** Makes Zod describe a `Date` as the string in which it is sent. By default, Zod throws. */
const libraryOptions = {
  unrepresentable: () => ({ type: 'string', format: 'date-time' }),
}

/** The response for each business error, by operation, such as `stock.reserve`, and then by code. */
export type Refusals = ReadonlyMap<string, ReadonlyMap<string, WireResponse>>

/** Builds the responses of all operations that a workflow may call. */
export async function prepareRefusals({ services }: System): Promise<Refusals> {
  const entries = services
    .flatMap(({ workflows, uses }) => (workflows.length > 0 ? uses.flatMap(edgeOperations) : []))
    .map(
      async (each) => [`${each.target}.${each.operation.name}`, await buildRefusals(each)] as const,
    )
  return new Map(await Promise.all(entries))
}

async function buildRefusals({
  target,
  operation,
}: EdgeOperation): Promise<ReadonlyMap<string, WireResponse>> {
  const entries = Object.entries(operation.refuses).map(async ([code, schema]) => {
    const found = await findValidData(schema)
    if (found === undefined) return []
    const [status] = [operation.http?.errorStatus?.[code] ?? []].flat()
    const reply =
      status === undefined
        ? createReply(
            REFUSED_STATUS,
            serializeRefusal(`${target}.${operation.name}`, code, found.data),
            false,
          )
        : { ...createReply(200, JSON.stringify(found.data ?? null), false), status }
    return [[code, reply] as const]
  })
  return new Map((await Promise.all(entries)).flat())
}

/** Generates a value that passes the schema, if it can. */
async function findValidData(schema: Schema): Promise<{ readonly data: unknown } | undefined> {
  const candidates = [...(await generateSamples(schema)), {}, null, undefined]
  for (const data of candidates) {
    if ((await validate(schema, data)).issues === undefined) return { data }
  }
  return undefined
}

/** Generates values from the schema's Standard JSON Schema, if its library provides one. */
async function generateSamples(schema: Schema): Promise<readonly unknown[]> {
  const convert: unknown = Reflect.get(
    Object(Reflect.get(schema['~standard'], 'jsonSchema')),
    'input',
  )
  if (typeof convert !== 'function') return []
  const { sample } = await import('openapi-sampler')
  try {
    const options = schema['~standard'].vendor === 'zod' ? { libraryOptions } : {}
    const jsonSchema: object = convert({ target: 'draft-07', ...options })
    return [false, true].map((skipNonRequired) =>
      sample(jsonSchema, { quiet: true, skipNonRequired }, jsonSchema),
    )
  } catch {
    // A library throws for types that JSON Schema cannot represent.
    return []
  }
}
