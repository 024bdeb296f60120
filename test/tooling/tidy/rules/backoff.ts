import { isTest, type SourceFile } from '../../../support/project/source-file.ts'

/** The usual spellings of a hand-written backoff, on one line. They rely on the `Ms` suffix of durations. */
const formulas: readonly RegExp[] = [
  // `FIRST_MS * 2 ** attempt`
  /^(?=.*(?:Ms|_MS)).*\b\d+ \*\* [(a-z]/,
  // `delayMs = Math.min(2 * delayMs, MAX_MS)`
  /(\w+Ms) = .*(?:\b\d+ \* (?:this\.#?)?\1\b|\b\1 \* \d\b)/,
  /Ms \*= \d/,
]

/** Exponential delays come from `backoffMs`. */
export function checkBackoff(files: readonly SourceFile[]): string[] {
  return files
    .filter(({ path }) => path.startsWith('src/') && !isTest(path))
    .flatMap(({ path, text }) =>
      text
        .split('\n')
        .flatMap((line, index) =>
          line.includes('*') && formulas.some((formula) => formula.test(line))
            ? [`${path}:${index + 1} computes its own backoff; use backoffMs of foundation/backoff.ts`]
            : [],
        ),
    )
}
