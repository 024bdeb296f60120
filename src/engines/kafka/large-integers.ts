/** A JSON string, or a number with its fraction and exponent. Strings are matched so that their digits are skipped. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|-?\d+([.eE][\d.eE+-]*)?/g
/** Every integer with fewer digits is safe. */
const LONG_NUMBER = /\d{16}/

/**
 * Puts quotes around the integers that `JSON.parse` may round. Returns undefined if there are none, or if `data` is not
 * JSON.
 */
export function quoteLargeIntegers(data: Uint8Array): Uint8Array | undefined {
  // Latin-1 keeps every byte, and JSON's syntax is ASCII.
  const json = Buffer.from(data.buffer, data.byteOffset, data.length).toString('latin1')
  if (!LONG_NUMBER.test(json)) return undefined
  const quoted = json.replace(TOKEN, (token, fraction) =>
    token[0] === '"' || fraction !== undefined || Number.isSafeInteger(Number(token)) ? token : `"${token}"`,
  )
  return quoted.length > json.length && isJson(json) ? Buffer.from(quoted, 'latin1') : undefined
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}
