// The input of the bundlers.
import { Client } from 'quorate';
import { createFetch } from 'quorate/fetch';

const client = new Client();
createFetch(client)('http://nobody/').catch(() => console.log(client.connectionState));
