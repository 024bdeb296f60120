import { InvalidArgumentError } from 'commander'

/** Parses the cell separator of a table: one character, or `tab`. */
export function separator(text: string): string {
  if (text.toLowerCase() === 'tab' || text === '\\t') return '\t'
  if (text.length === 1 && !'"\r\n'.includes(text)) return text
  throw new InvalidArgumentError('Use one character other than a quotation mark, such as ";", or "tab".')
}
