const LIST_MAX = 100

export interface Attribute {
  readonly key: string
  readonly value?: Readonly<Record<string, unknown>> | undefined
}

/** The well-formed entries of a span's attributes. */
export function listOf(attributes: unknown): readonly Attribute[] {
  if (!Array.isArray(attributes)) return []
  return attributes.filter((each) => typeof each?.key === 'string')
}

/** Formats an OTLP `AnyValue`, such as `{ "stringValue": "a" }`, or an array of them. */
export function textOf(value: Readonly<Record<string, unknown>> | undefined): string {
  const [found] = Object.values(value ?? {})
  const list = (found as { readonly values?: unknown } | null | undefined)?.values
  if (!Array.isArray(list)) return typeof found === 'object' ? '' : String(found ?? '')
  const texts = list.slice(0, LIST_MAX).flatMap((each) => Object.values(each ?? {}))
  return texts.filter((each) => typeof each !== 'object').join(', ')
}
