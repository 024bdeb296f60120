import { alignLeft, alignRight, widthOf, wrap } from './columns.ts'
import type { Row } from './findings.ts'
import type { Term, Text } from './text-en.ts'

const INDENT = '  '
const GAP = '  '
const NOT_APPLICABLE = '-'
/** The first columns name the choice, and are aligned left. */
const NAME_COLUMNS = 2
const FIGURE_WIDTH_MIN = '1000 ms'.length

export interface Setting {
  readonly rooms: number
  readonly delayMs: number
}

/** Lays out the output in one language. */
export class Report {
  readonly #text: Text
  readonly #headings: readonly string[]
  readonly #widths: readonly number[]

  constructor(text: Text) {
    this.#text = text
    const figures = text.columns.map(({ name }) => name)
    this.#headings = [text.writeColumn, text.readColumn, ...figures]
    this.#widths = [
      widestName(Object.values(text.writes)),
      widestName(Object.values(text.reads)),
      ...figures.map((name) => Math.max(widthOf(name), FIGURE_WIDTH_MIN)),
    ]
  }

  introduction({ rooms, delayMs }: Setting): string {
    const text = this.#text
    return [
      wrap(text.setting(delayMs)),
      `${text.writesTitle}\n${definitions(Object.values(text.writes))}`,
      `${text.readsTitle}\n${definitions(Object.values(text.reads))}`,
      `${text.experimentsTitle}\n${definitions(text.experiments(rooms))}\n`,
    ].join('\n\n')
  }

  tableHead(): string {
    return `${this.#line(this.#headings)}\n${this.#line(this.#widths.map((width) => '-'.repeat(width)))}`
  }

  tableRow({ write, read, quiet, rush }: Row): string {
    const decidesLater = rush.accepted > 0
    return this.#line([
      this.#text.writes[write].name,
      this.#text.reads[read].name,
      `${Math.round(quiet.bookingMs)} ms`,
      `${Math.round(quiet.readMs)} ms`,
      `${quiet.staleReads}/${quiet.reads}`,
      `${rush.soldTwice}/${rush.sold}`,
      decidesLater ? `${rush.refusedLater}/${rush.accepted}` : NOT_APPLICABLE,
      decidesLater ? NOT_APPLICABLE : rush.verdict,
    ])
  }

  conclusion(findings: readonly string[]): string {
    const numbered = findings.map((finding, index) => wrap(finding, `${INDENT}${index + 1}. `))
    return `\n${definitions(this.#text.columns)}\n\n${this.#text.findingsTitle}\n${numbered.join('\n\n')}`
  }

  #line(cells: readonly string[]): string {
    const aligned = cells.map((cell, at) =>
      (at < NAME_COLUMNS ? alignLeft : alignRight)(cell, this.#widths[at]!),
    )
    return INDENT + aligned.join(GAP)
  }
}

const widestName = (terms: readonly Term[]): number => Math.max(...terms.map(({ name }) => widthOf(name)))

function definitions(terms: readonly Term[]): string {
  const width = widestName(terms)
  return terms.map(({ name, meaning }) => wrap(meaning, INDENT + alignLeft(name, width) + GAP)).join('\n')
}
