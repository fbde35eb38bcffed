/**
 * Erases stored responses (erased-keys-never-run-again in `transaction/erased-responses.ts`).
 */
import { ERASED_RESPONSE, LABEL_LENGTH } from '../../transaction/erased-responses.ts'
import { DIGEST_BYTES } from '../../transaction/fingerprint.ts'

/** True for a response of a route or a result of `runOnce` that has labels. */
export const HAS_LABELS_SQL = `(case when kind = (select hf.inbox_kind('once'))
  then starts_with(response, '{"erasedWith":"')
end)`

/** The labels of a row of the inbox as an array, or null. */
export const LABELS_SQL: string = `(case
  when ${HAS_LABELS_SQL} then string_to_array(split_part(response, '"', 4), ' ')
  when length(fingerprint) = ${2 * DIGEST_BYTES + LABEL_LENGTH}
    then array[encode(substr(fingerprint, ${DIGEST_BYTES + 1}, ${LABEL_LENGTH}), 'escape')]
end)`

/** A result of `runOnce` ends with its tenant, which must stay. The key would otherwise count for all tenants. */
const OWNER_SQL = `substring(response from ',"owner":"(?:[^"\\\\]|\\\\.)*"(?=}$)')`

/** The assignments that erase a response. The fingerprint would confirm a guess of the request. */
export const ERASE_RESPONSE_SQL: string = `status = ${ERASED_RESPONSE.status},
  response = '${ERASED_RESPONSE.prefix}'
    || coalesce(case when kind = hf.inbox_kind('once') then ${OWNER_SQL} end, '')
    || '}',
  fingerprint = null`
