import { text } from '../../../foundation/bytes.ts'

const VALUE_LENGTH_MAX = 30

/** Formats a message for drawings, without its signature: `propose view=0 place=3 value="value 4"`. */
export function describeJson(message: Uint8Array): string {
  const { type, signature: _, ...rest } = JSON.parse(text(message)) as Record<string, unknown>
  const words = Object.entries(rest).map(([name, value]) => {
    const said = JSON.stringify(value)
    return `${name}=${said.length > VALUE_LENGTH_MAX ? `${said.slice(0, VALUE_LENGTH_MAX)}…` : said}`
  })
  return [type, ...words].join(' ')
}
