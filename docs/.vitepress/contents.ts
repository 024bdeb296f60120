// Reads docs/README.md, the one list of pages. The sidebar and llms.txt are derived from it.
import { readFileSync } from 'node:fs'

export interface Entry {
  readonly label: string
  /** Relative to docs/. An entry that only groups others has none. */
  readonly path: string | undefined
  readonly description: string | undefined
  readonly children: Entry[]
}

export interface Section {
  readonly title: string
  readonly entries: Entry[]
}

const ITEM =
  /^(?<indent> *)(?:-|(?<chapter>\d+\.)) (?:\[(?<label>.+?)\]\((?<path>[^)]+)\)(?:: (?<description>.+))?|(?<group>.+))$/

export function readContents(): Section[] {
  const sections: Section[] = []
  for (const line of readFileSync(new URL('../README.md', import.meta.url), 'utf8').split(/\r?\n/)) {
    if (line.startsWith('## ')) sections.push({ title: line.slice(3), entries: [] })
    const item = ITEM.exec(line)?.groups
    if (item === undefined) continue
    const entries = sections.at(-1)?.entries
    const siblings = item.indent === '' ? entries : entries?.at(-1)?.children
    if (siblings === undefined) {
      throw new Error(`docs/README.md: "${line}" has no section or item above it; move it below one`)
    }
    const { chapter, label = item.group!, path, description } = item
    siblings.push({
      label: chapter === undefined ? label : `${chapter} ${label}`,
      path,
      description,
      children: [],
    })
  }
  return sections
}
