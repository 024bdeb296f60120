import type { Product } from '../catalogue/products.ts'
import type { JsonClient } from '../common/json-client.ts'
import { Refusal } from '../common/refusal.ts'
import type { NewReview } from '../user/reviews.ts'

const product = (en: string, ko: string, price: number, shelfSize = 30): Product => ({
  name: { en, ko },
  price,
  shelfSize,
})

/** These four categories hash to four different partitions, so a search has results to merge. */
export const sampleProducts: Readonly<Record<string, Product>> = {
  'tea/green': product('Green tea', '녹차', 12),
  'tea/barley': product('Barley tea', '보리차', 6),
  'tea/citron': product('Citron tea', '유자차', 9),
  'ceramics/cup': product('Celadon cup', '청자 찻잔', 8),
  'ceramics/teapot': product('Teapot', '찻주전자', 30),
  // It often sells out.
  'ceramics/moon-jar': product('Moon jar', '달항아리', 60, 2),
  'desserts/honey-cookies': product('Honey cookies', '약과', 5),
  'desserts/rice-cake': product('Green tea cake', '녹차떡', 7),
  'desserts/persimmons': product('Dried persimmons', '곶감', 11),
  'gifts/tea-book': product('A history of tea', '차의 역사', 24),
  'gifts/pottery-book': product('Pottery at home', '집에서 빚는 도자기', 18),
  'gifts/notebook': product('Paper notebook', '한지 공책', 10),
}

export const sampleReviews: readonly NewReview[] = [
  { sku: 'tea/green', text: 'This green tea needs no sugar.' },
  { sku: 'tea/green', text: '녹차는 향이 깊고 떫지 않아요.' },
  { sku: 'ceramics/teapot', text: 'The teapot pours without a drip.' },
  { sku: 'desserts/honey-cookies', text: '제주녹차와 잘 어울리는 약과입니다.' },
  { sku: 'tea/barley', text: 'Good hot, and even better cold.' },
  { sku: 'ceramics/cup', text: '찻잔의 빛깔이 사진보다 곱습니다.' },
  { sku: 'gifts/tea-book', text: 'Three pots of tea long.' },
]

/** Adds the sample products that the catalogue lacks. Each is read by its key, because a search may omit one that you have edited. */
export async function addSampleProducts(catalogue: JsonClient): Promise<void> {
  for (const [sku, sample] of Object.entries(sampleProducts)) {
    await catalogue('GET', `/products/${sku}`).catch((error: unknown) => {
      if (!(error instanceof Refusal && error.code === 'not-found')) throw error
      return catalogue('PUT', `/products/${sku}`, sample)
    })
  }
}
