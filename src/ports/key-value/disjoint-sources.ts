import { compareBytes } from '../../foundation/bytes.ts'
import type { ClaimSource } from './claim.ts'
import { refuseArgument } from './limits.ts'

/** Rejects the sources of a claim if they could select a row twice or write a key twice. See `ClaimSource`. */
export function checkDisjointSources(sources: readonly ClaimSource[]): void {
  for (let i = 0; i < sources.length; i++) {
    const source = sources[i]!
    for (let j = 0; j < sources.length; j++) {
      const other = sources[j]!
      if (areNested(source.into, other.prefix)) {
        refuseArgument(
          `"into" of source ${i + 1} and "prefix" of source ${j + 1} of the claim overlap`,
          'move the rows to a prefix that is outside all sources',
        )
      }
      const conflict = j > i ? conflictOf(source, other) : undefined
      if (conflict !== undefined) {
        refuseArgument(`sources ${i + 1} and ${j + 1} of the claim ${conflict.found}`, conflict.advice)
      }
    }
  }
}

function conflictOf(one: ClaimSource, other: ClaimSource): { found: string; advice: string } | undefined {
  const arePrefixesNested = areNested(one.prefix, other.prefix)
  const isSamePrefix = arePrefixesNested && one.prefix.length === other.prefix.length
  if (arePrefixesNested && !isSamePrefix) {
    return {
      found: 'have prefixes of which one begins with the other',
      advice: 'use the shorter prefix for both, and narrow them with "from" and "to"',
    }
  }
  if (isSamePrefix && rangesOverlap(one, other)) {
    return { found: 'overlap', advice: 'end one source ("to") at or before the start ("from") of the other' }
  }
  if (areNested(one.into, other.into) && !(isSamePrefix && one.into.length === other.into.length)) {
    return { found: 'could move two rows to the same key', advice: 'give each prefix its own "into"' }
  }
  return undefined
}

/**
 * Whether one byte array starts with, or equals, the other. Compares backwards, because key prefixes tend to differ at
 * the end.
 */
function areNested(one: Uint8Array, other: Uint8Array): boolean {
  for (let i = Math.min(one.length, other.length) - 1; i >= 0; i--) if (one[i] !== other[i]) return false
  return true
}

function rangesOverlap(one: ClaimSource, other: ClaimSource): boolean {
  const start = compareBytes(one.from, other.from) < 0 ? other.from : one.from
  return isBefore(start, one.to) && isBefore(start, other.to)
}

const isBefore = (suffix: Uint8Array, to: Uint8Array | undefined): boolean =>
  to === undefined || compareBytes(suffix, to) < 0
