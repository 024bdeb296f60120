import type { ProductPage } from '../catalogue/catalogue-service.ts'
import type { Product } from '../catalogue/products.ts'
import type { JsonClient } from '../common/json-client.ts'
import type { NewReview } from '../user/reviews.ts'

const product = (en: string, ko: string, price: number, shelfSize = 30): Product => ({
  name: { en, ko },
  price,
  shelfSize,
})

export const sampleProducts: Readonly<Record<string, Product>> = {
  'tea/green': product('Green tea', '녹차', 12),
  'tea/barley': product('Barley tea', '보리차', 6),
  'tea/citron': product('Citron tea', '유자차', 9),
  'pottery/cup': product('Celadon cup', '청자 찻잔', 8),
  'pottery/teapot': product('Teapot', '찻주전자', 30),
  // It often sells out.
  'pottery/moon-jar': product('Moon jar', '달항아리', 60, 2),
  'sweets/honey-cookies': product('Honey cookies', '약과', 5),
  'sweets/rice-cake': product('Green tea cake', '녹차떡', 7),
  'sweets/persimmons': product('Dried persimmons', '곶감', 11),
  'books/tea': product('A history of tea', '차의 역사', 24),
  'books/pottery': product('Pottery at home', '집에서 빚는 도자기', 18),
  'books/notebook': product('Paper notebook', '한지 공책', 10),
}

export const sampleReviews: readonly NewReview[] = [
  { sku: 'tea/green', text: 'This green tea needs no sugar.' },
  { sku: 'tea/green', text: '녹차는 향이 깊고 떫지 않아요.' },
  { sku: 'pottery/teapot', text: 'The teapot pours without a drip.' },
  { sku: 'sweets/honey-cookies', text: '제주녹차와 잘 어울리는 약과입니다.' },
  { sku: 'tea/barley', text: 'Good hot, and even better cold.' },
  { sku: 'pottery/cup', text: '찻잔의 빛깔이 사진보다 곱습니다.' },
  { sku: 'books/tea', text: 'Three pots of tea long.' },
]

/** Adds the sample products that the catalogue lacks. */
export async function addSampleProducts(catalogue: JsonClient): Promise<void> {
  const { products } = await catalogue<ProductPage>('GET', '/products')
  for (const [sku, sample] of Object.entries(sampleProducts)) {
    if (!products.some((listed) => listed.sku === sku)) await catalogue('PUT', `/products/${sku}`, sample)
  }
}
