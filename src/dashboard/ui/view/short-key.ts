/** Shortens a key, which may have thousands of characters. Its end stays, because paths and URLs often differ only there. */
export function shortKey(key: string, charactersMax = 64): string {
  const characters = [...key]
  if (characters.length <= charactersMax) return key
  const endLength = Math.floor(charactersMax / 2)
  return [...characters.slice(0, charactersMax - endLength - 1), '…', ...characters.slice(-endLength)].join(
    '',
  )
}
