// Writes the text between `<!-- bench: WHAT -->` and `<!-- end -->`.
// WHAT is `machine`, `headlines en`, `headlines ko`, or parts of the summary, separated by commas.
import { SUMMARY_PARTS } from '../benchmarks/benchmark.ts'
import type { PublishedFigures, PublishedPart, PublishedRow } from './figures.ts'
import { HEADLINES, type Language, TITLES, WORDS } from './headlines.ts'

/** A block cannot contain a heading or another marker, so that a missing end cannot make a rewrite delete text. */
const BLOCK = /^<!-- bench: (.+) -->\n(?:(?!#|<!--).*\n)*(<!-- end -->)?/gm

export const withTables = (page: string, figures: PublishedFigures): string =>
  page.replace(BLOCK, (_block, what: string, end?: string) => {
    const marker = `<!-- bench: ${what} -->`
    if (end === undefined) throw new Error(`${marker} has no end: put <!-- end --> after its table`)
    return [marker, ...paragraphsOf(what, figures), end].join('\n\n')
  })

function paragraphsOf(what: string, figures: PublishedFigures): string[] {
  if (what === 'machine') return machines(figures)
  if (what === 'headlines en') return [headlines(figures, 'en')]
  if (what === 'headlines ko') return [headlines(figures, 'ko')]
  return partsTable(what.split(','), figures)
}

function machines(figures: PublishedFigures): string[] {
  const groups = Map.groupBy(Object.entries(figures), ([, { machine }]) => machine)
  return Array.from(groups, ([machine, parts]) => {
    const versions = [...new Set(parts.map(([, { version }]) => version))].toSorted().join(' and ')
    const names = groups.size === 1 ? '' : `: ${parts.map(([name]) => `\`${name}\``).join(', ')}`
    return `Measured with Dure ${versions} on ${machine}${names}.`
  })
}

function partsTable(names: readonly string[], figures: PublishedFigures): string[] {
  const notes = names.flatMap((name) => {
    if (!SUMMARY_PARTS.some((part) => part === name))
      throw new Error(`a marker names the part '${name}'; it can be ${SUMMARY_PARTS.join(', ')}`)
    const part = figures[name]
    if (part === undefined) return `\`${name}\` has no figures yet.`
    return part.isStale
      ? `The latest run of \`${name}\` was incomplete, so its rows are from an earlier run.`
      : []
  })
  const caption = [`Command: \`npm run bench -- --rows ${names.join(',')}\`.`, ...notes].join(' ')
  const rows = rowsOf(names.flatMap((name) => figures[name] ?? []))
  if (rows.length === 0) return [caption]
  const lines = [
    ['Load', 'Dure', 'Compared with', 'Ratio', 'Version'],
    ['---', '---:', '---', '---:', '---'],
    ...rows.map(({ load, dure, others, ratios, version }) => [load, dure, others, ratios, version]),
  ]
  return [table(lines), caption]
}

function headlines(figures: PublishedFigures, language: Language): string {
  const rows = rowsOf(Object.values(figures))
  const worst = rows.reduce((found, row) => (row.loss > found.loss ? row : found))
  const words = WORDS[language]
  const lines = Array.from(new Set([...Object.keys(HEADLINES), worst.load]), (load) => {
    const row = rows.find((candidate) => candidate.load === load)
    if (row === undefined) throw new Error(`no part has the load '${load}'; correct bench/pages/headlines.ts`)
    const title = TITLES[load]?.[language] ?? load
    const { other, advantage } = bestPeerOf(row)
    const result = advantage < 1 ? `**${words.worse(times(1 / advantage))}**` : words.better(times(advantage))
    return [row === worst ? `${title} (${words.worst})` : title, row.dure, other, result, row.version]
  })
  return table([words.columns, ['---', '---:', '---', '---', '---'], ...lines])
}

/** The peer against which Dure does worst, and how many times better Dure is: below 1 for a loss. */
function bestPeerOf({ others, ratios }: PublishedRow): { other: string; advantage: number } {
  const cells = others.split('; ')
  const peers = ratios.split('; ').map((cell, at) => {
    const ratio = Number(cell.replace(/[*×,]/g, ''))
    // A ratio's direction depends on the unit, but a loss is always bold.
    const factor = Math.max(ratio, 1 / ratio)
    return { other: cells[at]!, advantage: cell.startsWith('**') ? 1 / factor : factor }
  })
  return peers.reduce((found, peer) => (peer.advantage < found.advantage ? peer : found))
}

const times = (factor: number): string => factor.toFixed(factor < 10 ? 1 : 0)

const rowsOf = (parts: readonly PublishedPart[]): (PublishedRow & { readonly version: string })[] =>
  parts.flatMap(({ rows, version }) => rows.map((row) => ({ ...row, version })))

/** The cells are not padded, so that a new figure changes only its own line. */
const table = (lines: readonly (readonly string[])[]): string =>
  lines.map((cells) => `|${cells.map((cell) => (cell === '' ? ' ' : ` ${cell} `)).join('|')}|`).join('\n')
