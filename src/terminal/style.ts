import type { Writable } from 'node:stream'
import { styleText } from 'node:util'
import stringWidth from 'fast-string-width'

export type Tone = 'plain' | 'strong' | 'good' | 'warn' | 'bad' | 'quiet'

/** Applies a color to a string, or returns it unchanged if colors are off. */
export type Style = (tone: Tone, text: string) => string

/** Node decides whether `stream` gets colors: a terminal does, unless `NO_COLOR` or `FORCE_COLOR` says otherwise. */
export function styleFor(stream: Writable): Style {
  return (tone, text) => (tone === 'plain' ? text : styleText(formats[tone], text, { stream }))
}

const formats = {
  strong: 'bold',
  good: 'green',
  warn: 'yellow',
  bad: 'red',
  quiet: 'dim',
} as const

/** Escapes control characters, so that a stored value cannot control the terminal that shows it. */
export function printable(text: string): string {
  return text.replace(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, (character) => {
    const known = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }[character]
    return known ?? `\\u${character.codePointAt(0)!.toString(16).padStart(4, '0')}`
  })
}

/** The width of a string in terminal columns. The library would count each letter of decomposed Hangul, so it gets NFC. */
export const displayWidth = (text: string): number => stringWidth(text.normalize())
