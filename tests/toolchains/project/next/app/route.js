import { Client } from 'quorate';

export const dynamic = 'force-dynamic';

export async function GET() {
  const client = new Client();
  await client.put('key', 'value');
  return Response.json(await client.get('key'));
}
