import { InvalidArgumentError } from 'commander'
import { wholeNumber } from '../parse/arguments.ts'

const NODES_MAX = 9

/**
 * Commander parser for a number of nodes, or for their names, as Jepsen takes them. A single word must be a number, so
 * that `--nodes five` does not test one node.
 */
export function countOrNames(text: string): number | readonly string[] {
  if (/^\d+$/.test(text)) return wholeNumber(1, NODES_MAX)(text)
  const names = text.split(',').map((name) => name.trim())
  if (names.length > 1 && /[.:]/.test(text)) {
    throw new InvalidArgumentError(
      'All nodes are started on this machine, so they take no addresses. To test a running cluster, use --endpoints.',
    )
  }
  const isList =
    names.length >= 2 && names.length <= NODES_MAX && names.every((name) => /^[\w-]+$/.test(name))
  if (isList && new Set(names).size === names.length) return names
  throw new InvalidArgumentError(
    `Use a whole number from 1 to ${NODES_MAX}, or 2 to ${NODES_MAX} different names, such as n1,n2,n3.`,
  )
}

/** In Jepsen the names are hosts, so this says that they are not. */
export const describeNames = (names: readonly string[]): string =>
  `The nodes run on this machine, and reports number them: ${names.map((name, i) => `${name} is ${i + 1}`).join(', ')}.`
