// A Korean page is NAME.ko.md, beside its English twin NAME.md. The tests use this file too, so it imports no package.

export const isKorean = (page: string): boolean => page.endsWith('.ko.md')

/** The address of the page's twin in the other language, or of that language's home page if there is no twin. */
export function otherLanguageOf(page: string, exists: (page: string) => boolean): string {
  const [twin, home] = isKorean(page)
    ? [page.replace(/\.ko\.md$/, '.md'), 'index.md']
    : [page.replace(/\.md$/, '.ko.md'), 'index.ko.md']
  return `/${exists(twin) ? twin : home}`.replace(/\.md$/, '.html').replace(/\/index\.html$/, '/')
}
