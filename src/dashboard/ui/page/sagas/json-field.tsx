import { sagaText } from './saga-state.tsx'

/**
 * Validates the JSON that the user typed, and inserts its text unchanged into a request body. Parsing and re-encoding
 * it would silently round a 64-bit integer, which the server should see and refuse.
 */
export function withJson(body: object, field: string, typed: FormDataEntryValue | null): Blob | object {
  const json = String(typed ?? '').trim()
  if (json === '') return body
  try {
    JSON.parse(json)
  } catch (cause) {
    throw new Error(sagaText.value.notJson((cause as Error).message), { cause })
  }
  return new Blob([`${JSON.stringify(body).slice(0, -1)},"${field}":${json}}`])
}

export const JsonField = ({ title }: { readonly title: string }) => (
  <label>
    {title}
    <textarea name="json" spellcheck={false} />
  </label>
)

export const MessageFields = ({ name }: { readonly name?: string | undefined }) => (
  <>
    <label>
      {sagaText.value.signal.name}
      <input name="name" required defaultValue={name} />
    </label>
    <JsonField title={sagaText.value.signal.data} />
  </>
)
