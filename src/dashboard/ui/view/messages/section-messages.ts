/** The strings of one section of the console. The English ones define the type, so that none is missing in Korean. */
export const sectionMessages = <Texts>(
  en: Texts,
  ko: NoInfer<Texts>,
): Readonly<Record<'en' | 'ko', Texts>> => ({
  en,
  ko,
})
