import { compareBytes, utf8 } from '../../../../foundation/bytes.ts'
import { prefixRange } from '../../../../ports/key-value/prefix-range.ts'
import type { OwnedKeyRange } from '../../state-machine/catalog/owned-key-range.ts'

/** The key range that contains exactly the keys of the keyspace `name`. */
export function ownedRangeOf(name: string): OwnedKeyRange {
  const { from: first, to: end } = prefixRange(utf8(`${name}\0`))
  const reason = `the request to the log of the keyspace ${name} includes keys outside that keyspace: send it to the cluster`
  const refuses = (from: Uint8Array, to: Uint8Array | undefined): string | undefined =>
    compareBytes(from, first) >= 0 && to !== undefined && compareBytes(to, end!) <= 0 ? undefined : reason
  return {
    isDivided: true,
    isSealed: false,
    refusal: (key) => refuses(key, key),
    rangeRefusal: refuses,
    readRefusal: refuses,
  }
}
