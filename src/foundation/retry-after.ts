/** Converts a `Retry-After` header, which holds seconds or an HTTP date, to a delay. Undefined if it asks for none. */
export function retryAfterMs(header: string | null, wallMs: number): number | undefined {
  if (header === null) return undefined
  const delayMs = /^\d+$/.test(header) ? Number(header) * 1_000 : new Date(header).getTime() - wallMs
  return delayMs > 0 ? delayMs : undefined
}
