import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAst } from 'rolldown/parseAst'
import { expect, test } from 'vitest'
import { en } from './en.ts'
import { ko } from './ko.ts'

const page = join(import.meta.dirname, '../../page')
/** The HTML attributes whose text users see, or hear through a screen reader. */
const READ = ['aria-label', 'title', 'placeholder', 'alt']
/** Product names, which need no translation. */
const NAMES = ['Dure']

const nameOf = (element: object): string | undefined =>
  (element as { openingElement?: { name?: { name?: string } } }).openingElement?.name?.name

test('the page has no text of its own: all of it is in the messages, in each language', () => {
  const found: string[] = []
  for (const file of readdirSync(page, { recursive: true, encoding: 'utf8' }).filter((name) =>
    name.endsWith('.tsx'),
  )) {
    const walk = (node: unknown): void => {
      if (typeof node !== 'object' || node === null) return
      const { type, name, value } = node as { type?: string; name?: { name?: string }; value?: unknown }
      // Skip `<code>` elements, because terminal commands are not translated.
      if (type === 'JSXElement' && nameOf(node) === 'code') return
      const isRead = type === 'JSXAttribute' && READ.includes(name?.name ?? '')
      const text = type === 'JSXText' ? value : isRead ? (value as { value?: unknown } | null)?.value : ''
      if (typeof text === 'string' && /\p{L}/u.test(text) && !NAMES.includes(text.trim())) {
        found.push(`${file}: ${text.trim()}`)
      }
      for (const part of Object.values(node)) walk(part)
    }
    walk(parseAst(readFileSync(join(page, file), 'utf8'), { lang: 'tsx' }))
  }
  expect(found).toEqual([])
})

test('each text is there in Korean', async () => {
  /** Messages that only combine other Korean text, or are the same in both languages. */
  const asInEnglish = [
    'condition.missing',
    'nodes.since',
    'lanes.p99.short',
    'services.half',
    'services.most',
  ]
  const missing = (english: unknown, korean: unknown, path: string): string[] => {
    if (typeof english === 'object' && english !== null) {
      return Object.entries(english).flatMap(([name, text]) =>
        missing(text, (korean as Record<string, unknown>)[name], path === '' ? name : `${path}.${name}`),
      )
    }
    return /[가-힣]/.test(String(korean)) || asInEnglish.includes(path) ? [] : [path]
  }
  expect(missing(en, ko, '')).toEqual([])
  const sections = readdirSync(import.meta.dirname).filter((name) => name.endsWith('-messages.ts'))
  for (const file of sections) {
    const exported = Object.values<{ en?: unknown; ko?: unknown }>(
      await import(new URL(file, import.meta.url).href),
    )
    for (const { en, ko } of exported) if (en !== undefined) expect(missing(en, ko, ''), file).toEqual([])
  }
})
