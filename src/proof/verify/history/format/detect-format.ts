import { HistoryError } from '../history-error.ts'
import type { TextSource } from '../text/text-source.ts'
import { type HistoryFormat, listFormats } from './history-format.ts'
import { operationInLine } from './read-jepsen-log.ts'

/** The maximum number of characters that format detection searches for the first operation line of a Jepsen log. */
const logPrefixMax = 1 << 20
const beginningMax = 1 << 12

/** The formats that a file extension suggests. */
const byEnding: readonly (readonly [RegExp, readonly HistoryFormat[]])[] = [
  [/\.edn$/i, ['edn', 'porcupine']],
  [/\.(json|jsonl|ndjson)$/i, ['json', 'dure']],
]

/** Detects the format from the start of the text and the file name, without consuming the source. */
export function detectFormat(source: TextSource, fileName: string | undefined): HistoryFormat {
  const byContent = formatsOfContent(source)
  const named = byEnding.find(([ending]) => fileName !== undefined && ending.test(fileName))?.[1]
  const formats = named === undefined ? byContent : byContent.filter((format) => named.includes(format))
  if (formats.length === 1) return formats[0]!
  const found =
    byContent.length === 0
      ? `a text that begins with ${source.describe()}`
      : `what may be ${byContent.join(' or ')}${named === undefined ? '' : `, in a file named as ${named[0]}`}`
  throw new HistoryError({
    found,
    expected: 'a history in a recognizable format',
    advice: `Name the format with --format (the option format): ${listFormats()}.`,
    ...source.placeOf(source.at),
  })
}

function formatsOfContent(source: TextSource): readonly HistoryFormat[] {
  source.ensure(beginningMax)
  const beginning = source.text.slice(source.at, source.at + beginningMax)
  // The header that Dure's EDN writer emits.
  if (beginning.startsWith('; dure-history ')) return ['edn']
  const text = withoutBlanks(beginning)
  const isList = text.startsWith('[') || text.startsWith('(')
  const first = isList ? withoutBlanks(text.slice(1)) : text
  // `[]` is a valid empty history in both EDN and JSON.
  if (text.startsWith('[') && first.startsWith(']')) return ['edn', 'json']
  if (first.startsWith('{')) return formatsOfObject(first)
  if (/^#[_\w]/.test(first) || (text.startsWith('(') && first.startsWith(')'))) return ['edn']
  if (
    /^(?:[rw](?:[ \t]+\d+[ \t]+\d+|\(\d+(?:,[ \t]*-?\d+){3}\))[ \t]*(?:\r?\n|$)|-+[ \t]*\r?\n|=+[ \t]*\r?\n)/.test(
      text,
    )
  )
    return ['isolation']
  return hasOperationLine(source) ? ['jepsen-log'] : []
}

/** Strips leading whitespace and EDN comments. */
function withoutBlanks(text: string): string {
  return text.replace(/^(?:[\s,]|;[^\n]*(?:\n|$))+/, '')
}

/**
 * Detects the format of a history from its first `{…}` event. A quoted key followed by a colon indicates JSON, unless
 * that colon starts an EDN keyword.
 */
function formatsOfObject(text: string): readonly HistoryFormat[] {
  if (/^\{\s*"dure-history"\s*:/.test(text)) return ['dure']
  if (/^\{\s*"(?:[^"\\]|\\.)*"\s*:\s*(?:["\d[{-]|(?:null|true|false)\b)/.test(text)) return ['json']
  return [isPorcupine(text) ? 'porcupine' : 'edn']
}

/**
 * Whether the first EDN event is in Porcupine's key-value format: it has a `:key` field, and calls get, put or append.
 */
function isPorcupine(text: string): boolean {
  const event = text.slice(0, text.indexOf('}'))
  return /:key\b/.test(event) && /:f\s+:(?:get|put|append)\b/.test(event)
}

function hasOperationLine(source: TextSource): boolean {
  for (let length = beginningMax; ; length *= 4) {
    source.ensure(length)
    const text = source.text.slice(source.at, source.at + length)
    if (new RegExp(operationInLine, 'm').test(text)) return true
    if (text.length < length || length >= logPrefixMax) return false
  }
}
