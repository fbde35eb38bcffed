/**
 * The interface to the streaming multipart parser, which `services/server/http/multipart.ts` implements.
 */

/** A part of a form, whose content is still arriving. */
export interface FormPart {
  readonly field: string | undefined
  /** The name of the file, or `undefined` for a text field. */
  readonly name: string | undefined
  readonly contentType: string
  readonly content: AsyncIterator<Uint8Array>
}

/** Yields the parts in order. It throws the errors of `body`, and others if the form is malformed. */
export type MultipartParser = (
  body: AsyncIterable<Uint8Array>,
  contentType: string,
) => AsyncIterator<FormPart>
