/** The words of a text, in lower case. Normalization also composes Hangul that arrives as separate letters. */
export const wordsOf = (text: string): string[] =>
  text
    .normalize('NFKC')
    .toLowerCase()
    .match(/[\p{L}\p{M}\p{N}]{1,40}/gu) ?? []
