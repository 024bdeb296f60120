// Under scripts/run.js, 'dure' and the `dure` command are the sources. Everywhere else, they are the build in dist/.
const HOOK = new URL('./import-sources.js', import.meta.url).href

export const usesSources = () => (process.env.NODE_OPTIONS ?? '').includes(HOOK)

/** Applies to this process and to those that it starts. */
export async function useSources() {
  if (!usesSources()) process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --import=${HOOK}`.trim()
  await import(HOOK)
}
