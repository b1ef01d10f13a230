"""A DNS server for `--dns-resolver`."""

import socketserver
import threading

import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset


class HostNames(socketserver.UDPServer):
    """`names` has the addresses of each name, or "SERVFAIL", or "silent"."""

    def __init__(self, servers, names):
        super().__init__(("127.0.0.1", 0), None)
        self.names, self.address = names, f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()
        servers.enter_context(self)
        servers.callback(self.shutdown)

    def finish_request(self, request, client):
        response = dns.message.make_response(dns.message.from_wire(request[0]), recursion_available=True)
        (question,) = response.question
        found = self.names.get(question.name.to_text().lower(), "NXDOMAIN")
        if found == "silent":
            return
        if isinstance(found, str):
            response.set_rcode(dns.rcode.from_text(found))
        elif found := [one for one in found if (":" in one) == (question.rdtype == dns.rdatatype.AAAA)]:
            response.answer.append(dns.rrset.from_text(question.name, 60, "IN", question.rdtype, *found))
        self.socket.sendto(response.to_wire(), client)
