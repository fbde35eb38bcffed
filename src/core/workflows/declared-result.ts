/**
 * Stores of a step's result only what its `result` schema declares.
 */
import { describeIssues, type Schema } from '../model/schema.ts'
import { findHiddenValue } from '../model/serialization/hidden-values.ts'
import { isSameData } from '../model/serialization/same-data.ts'
import { capture, restrict } from '../model/serialization/serialize.ts'
import { shapeOf } from '../model/serialization/shape-of-schema.ts'
import { ANY } from '../model/serialization/shape.ts'
import { validate } from '../model/serialization/validate.ts'
import { decodeResult, encodeResult, workflowValues } from './values.ts'

const WHAT = 'its result'

/**
 * Like `encodeResult`. A value that the schema rejects is stored whole, because the step has had its effect, and a
 * corrected schema may need any part of it.
 *
 * @throws HF_WORKFLOW_INVALID
 */
export async function encodeDeclaredResult(value: unknown, schema: Schema): Promise<string> {
  const whole = encodeResult(value, WHAT)
  const verdict = await validate(schema, decodeResult(whole))
  if (verdict.issues !== undefined) return whole
  const parsed = verdict.value
  const isEquivalent = async (text: string): Promise<boolean> => {
    if (text === whole) return true
    const again = await validate(schema, decodeResult(text))
    return again.issues === undefined && isSameData(again.value, parsed)
  }
  const shape = shapeOf(schema)
  const data = decodeResult(whole)
  const declared = shape === undefined ? { json: parsed } : capture(schema, data, 'stored')
  const pruned = 'json' in declared ? encodeResult(restrict(data, declared.json), WHAT) : whole
  const text = (await isEquivalent(pruned)) ? pruned : whole
  const hidden = findHiddenValue(shape ?? ANY, decodeResult(text), parsed)
  if (hidden === undefined) return text
  const masked = encodeResult(parsed, WHAT)
  if (await isEquivalent(masked)) return masked
  throw workflowValues.invalidValue(`${WHAT} cannot be stored: ${describeIssues([hidden])}`)
}
