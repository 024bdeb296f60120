import type { Row } from './read-rows.ts'

/** The labels that spreadsheets and people give to a row of sums, including Excel's subtotals such as "East Total". */
const LABEL =
  /^(.+ total|(sub-?)?totals?|sum|(zwischen|gesamt)?summe|gesamt(ergebnis)?|total général|total general|totale|totaal|итого|총?합계|[총소]계|[合総總总小][計计]):?$/i

/** Whether a row is the label of a total, followed only by numbers. */
export function looksLikeTotal({ cells }: Row): boolean {
  const first = cells.findIndex((cell) => cell.trim() !== '')
  if (!LABEL.test(cells[first]!.trim().normalize())) return false
  const sums = cells.slice(first + 1).filter((cell) => cell.trim() !== '')
  return sums.length > 0 && sums.every((cell) => /\d/.test(cell))
}
